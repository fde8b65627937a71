// Package agent implements the Drover agent. It opens the components that its roles need, connects them to each other
// and to the API, and runs them.
//
// A server (agent/server) replicates the cluster state, serves the API from it, and schedules while it is the leader. A
// client (agent/node) runs the allocations that the leader assigns to its node. An agent has one role or both. Every
// agent gossips and serves the API, forwarding the requests that it cannot handle itself.
//
// This package manages the data directory and node identity, the peer listener and dialer, gossip, leaving the cluster,
// and configuration reloads. Configuration (config), scheduling (sched), replication (consensus) and task
// execution (runtime) live elsewhere.
//
// Open sets the agent up, Run runs it until its context is canceled, and Close releases its resources. Stopping an
// agent never stops a container.
package agent
