// Package ingress has the rules for the HTTP requests that arrive at a cluster. Its folder owns the reverse proxy and
// its ACME certificates. Package state derives the routes from jobs, and the proxy runs in the process of network/edge.
//
// This package normalizes a request, so that the route is chosen for the same request that the service receives. It
// defines the normal form of a path, applies path rewrites, rejects paths that services interpret ambiguously, and
// removes the headers that clients may not set. It also decides which requests get the maintenance page of a stopped
// job. Both the proxy and `drover ingress test` ([RouteTest]) use these rules. It performs no I/O.
//
//	proxy     forwards HTTP, TCP and UDP to allocations, with middlewares, retries and an access log
//	certplan  decides which names need a certificate, and which to order now
//	acme      is the leader's loop that orders and renews them, and its client for the CA
//
// The other parts are in these files:
//
//	rows        state/ingress*.go, state/net_floating_ip.go; state/rule and state/entrypoint parse their parts
//	wire types  api/ingress*.go, api/certificates.go
//	handlers    apiserver/ingress*.go, apiserver/certificates.go
//	commands    cmd/drover/internal/ingress
//	wiring      agent/server/certificates.go, network/netleader/routes.go, network/netnode/edge.go
//
// The routes of a job reach each node in the state.NetTable, which the edge process passes to proxy.Proxy.Set. When a
// request arrives, the proxy calls [NormalizeURL] and [CleanHeaders], finds the route, runs its middlewares, and
// forwards the request to a ready allocation. If the route needs a certificate, certplan lists its host, and the leader
// orders one with package acme and stores it in the host's row.
package ingress
