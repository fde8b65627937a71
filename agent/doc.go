// Package agent starts a Drover agent. It opens the components that its roles need, connects them to each other and to
// the API, and runs them. An agent has one role or both. Every agent gossips and serves the API, and forwards the
// requests that it cannot handle itself.
//
//   - This package has the data directory and the node's identity, joining and leaving, the agent's keys, the peer
//     listener and dialer, gossip, and configuration reloads. backend.go supplies the API server's dependencies.
//   - agent/server replicates the cluster's state and manages the set of servers. While it is the leader, it runs the
//     loops of all subjects.
//   - agent/node is the client role. It runs the allocations that the leader assigns to its node.
//   - agent/agenttest runs whole clusters in virtual time.
//   - agent/internal/datadir locks and checks the data directory.
//
// A subject's loops are in its own folder. They get what they need of the agent as a struct of functions.
//
// The rows of members and servers are in state/node*.go, state/trust*.go and state/store_wanted_servers.go. The
// handlers are in apiserver/peer_nodes.go, peer_servers.go, trust.go, operator.go and recovery.go. The commands are in
// cmd/drover/internal/daemon, operator and node.
//
// A node registers with the leader (node/link.go, server/protocol.go), and long-polls a server for its allocations
// (node/link_poll.go, server/assignments.go). It hands them to package runtime, and reports each change of their status
// (node/link_report.go). The leader commits the reports of many nodes together (server/reports.go), which starts the
// next scheduling pass (server/schedule.go).
//
// Open sets the agent up, Run runs it until its context is canceled, and Close releases its resources. Stopping an
// agent never stops a container.
package agent
