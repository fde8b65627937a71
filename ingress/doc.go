// Package ingress normalizes HTTP requests that arrive at the ingress, so that the route is chosen for the same request
// that the service receives. Both the proxy and `drover ingress test` use it.
//
// It defines the normal form of a path, applies path rewrites, rejects paths that services interpret ambiguously, and
// removes the headers that clients may not set. It does not choose routes and performs no I/O.
package ingress
