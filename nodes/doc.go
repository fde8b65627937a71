// Package nodes decides when a node is disconnected or down. Its folder also owns the evidence for that, the fencing of
// singletons, and the ways in which an agent recognizes its machine. Package sched drains nodes and replaces their
// allocations, and package agent has the protocol between a node and the leader.
//
// The functions of this package are pure. docs/internals/failure-detection.md explains their rules.
//
//	liveness   tracks the leases of nodes and singletons on the leader, and probes the overdue nodes
//	machineid  ties a data directory to its machine, to notice a cloned or a missing disk
//	addrwatch  notices that a machine has lost an address of its agent
//
// The other parts are in these files:
//
//	rows        state/node*.go, state/job_singleton.go
//	wire types  api/nodes.go, api/nodepools.go, api/peer_nodes.go
//	handlers    apiserver/node*.go, apiserver/peer_nodes.go
//	commands    cmd/drover/internal/node
//	wiring      agent/server/protocol.go, agent/server/schedule.go, agent/server/singleton.go, agent/node/link*.go
//
// Each poll of a node renews its lease in liveness.Leases, through a liveness.Relay if it reaches a follower. When the
// lease is overdue, the leader's liveness.FailureDetector probes the node, and records an [Observation]. At the start
// of a scheduling pass, [DecideLoss] turns the observations into a state.SetNodeStatus. A node whose machine still
// responds is disconnected at first, and keeps its allocations. A silent one is down, unless the [Guard] suspects that
// the network has failed.
package nodes
