// Package proxy is the reverse proxy of the ingress. It forwards HTTP requests to allocations according to the routes
// of a state.NetTable.
//
// It implements load balancing and retries (balancer.go, forward.go), middlewares, certificate selection, the access
// log and request metrics. Proxy.Serve serves on sockets that the caller provides.
//
// The package does not contact the cluster or open files. Rules are matched by internal/rule.
package proxy
