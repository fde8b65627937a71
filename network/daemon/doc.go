// Package daemon starts and finds the processes that carry a node's traffic, and must outlive its agent: the edge,
// the tunnel and the holder. Each runs the agent's binary as an unprivileged user, in a separate session.
//
// An agent finds such a process through a control socket in its data directory (socket_file.go), so agents that share
// a machine do not share one. It can start a successor beside the running process, and then activate that. [Stall]
// tells a process that has hung from one that is only slow. What is said on the socket is up to the caller.
package daemon
