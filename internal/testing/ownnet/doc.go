// Package ownnet runs the tests of a package in a network of their own: the machine's addresses, links, routes and
// rules are out of reach.
package ownnet
