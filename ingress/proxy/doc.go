// Package proxy is the reverse proxy of the ingress. It forwards HTTP requests to allocations according to the routes
// of a state.NetTable.
//
// It implements load balancing and retries (balancer.go, retry.go), middlewares, certificate selection, the access
// log and request metrics. Proxy.Serve serves on sockets that the caller provides. It passes each connection to a TCP
// route or to the HTTP routes of the entry points that accept it (accept.go, tcp.go, entry_points.go). Proxy.ServeUDP
// serves UDP routes.
//
// A request without a body to an HTTP/1.1 backend is forwarded in the goroutine of its handler (exchange.go,
// backend_conn.go). All others go through httputil.ReverseProxy and http.Transport (forward.go).
//
// Requests for a service that scales to zero are held while it has no backend (hold.go). The proxy only lists these
// services; its caller wakes them. Other routes without a usable backend may fail over to another region (failover.go).
// That region's proxy balances them over its exported endpoints (exports.go, exported_routes.go).
//
// The package does not contact the cluster, and opens only the temporary files of spool.go.
// Rules are matched by state/rule.
package proxy
