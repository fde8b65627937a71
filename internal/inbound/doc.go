// Package inbound normalizes HTTP requests that arrive at the ingress, so that a route is chosen for the same request
// that the service receives. The proxy and `drover ingress test` both use it.
//
// It owns: the normal form of a path, path rewrites, the check for paths that services interpret differently, and the
// list of headers that clients may not set.
//
// It refuses: to choose a route, and any I/O.
package inbound
