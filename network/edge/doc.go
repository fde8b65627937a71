// Package edge runs the DNS server and the ingress of a node. The DNS server resolves the names of the cluster's
// services and pods, and forwards other queries to the machine's resolvers. Ingress requests are handled by package
// ingress/proxy, and traffic between regions by package regions/gateway (regions.go).
//
// Both parse untrusted packets, so they run in a separate, unprivileged process, the edge, which keeps serving while
// the agent is restarted or upgraded. The agent opens the sockets (sockets.go, process_sockets.go) and sends the edge
// its configuration (view.go, control_conn.go). Name resolution is a pure function of a state.NetTable (zone.go).
//
// The edge never contacts the cluster. It serves from the last table that the agent sent.
package edge
