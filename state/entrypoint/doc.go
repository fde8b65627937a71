// Package entrypoint defines the entry points of the ingress, which are the named sets of ports, node addresses and
// client networks on which routes are served, and the tag prefixes under which services define routes.
//
// Package state stores a Config and assigns routes to its entry points. The reverse proxy and `drover ingress test` use
// Listeners to decide which entry points a connection may use. Any package may import this one.
package entrypoint
