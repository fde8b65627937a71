// Package catalog answers the queries of templates for services and nodes from a node's copy of the service table. All
// its functions are pure, and list only the services of one namespace.
package catalog
