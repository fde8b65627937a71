// Package ownnet runs the tests of a package in a separate network namespace, isolated from the host's addresses,
// links, routes and firewall rules.
package ownnet
