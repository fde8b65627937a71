// Package portholder keeps other programs from taking the ports that the node forwards to allocations.
//
// Such a port is served by nftables, which does not stop a program from listening on it. A [Holder] therefore binds a
// socket for each, and the kernel refuses the second program. These sockets receive nothing: a client whose packets are
// not forwarded is refused as if the port were closed (socket.go). A port that another program has first is left to
// it, and recorded in a hostports.Registry (holder.go).
//
// Tasks outlive the agent, so an unprivileged process has a copy of each socket (child.go, process.go; see package
// daemon). It runs only while there are sockets, and does nothing but keep them open and hand them to the next agent.
package portholder
