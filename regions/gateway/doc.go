// Package gateway carries TCP connections between paired regions. It runs in the edge process, and takes all decisions
// from the latest state.NetTable.
//
// A node accepts tunnels to exported service ports (server.go). It hands those of routes and of services that scale to
// zero to its Proxy, and connects the others to endpoints (endpoints.go). Both stay in this region, so tunnels cannot
// loop. It keeps connections to the gateways of the regions that it may fail over to (link.go), and opens tunnels on
// them for the ingress (client.go) and for connections that the kernel has redirected (redirected.go).
//
// Both sides present a gateway certificate (see package regions) in TLS 1.3. A tunnel is an HTTP/2 CONNECT request
// whose headers name a namespace, a service and a port. The request body carries the client's bytes. The
// response body carries the endpoint's bytes in frames, because a handler cannot end its response and keep reading: a
// frame is a 32-bit big-endian length and that many bytes, and an empty frame is a half-close (tunnel.go). Regions of
// different versions speak this protocol, so it may only gain headers that a gateway is free to ignore.
//
// All methods are safe for concurrent use.
package gateway
