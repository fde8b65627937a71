// Command demo is an unattended tour of Drover. It creates a cluster, runs a job, rolls back a crashing version under
// load, kills an agent that then reattaches to its containers, powers off a node whose allocations are then
// rescheduled, and reboots a node whose health-checked service then receives traffic again. If the nodes have an
// ingress, it then puts load on a service until the autoscaler has added allocations. Each step prints what happened
// and how long it took. The exit code is 0 only if every step succeeded.
//
// As root, the demo also runs the host's PostgreSQL on the node that is powered off, and queries it after the failover.
// It later releases a migration that drops a column, and restores that with `drover job revert --data`.
//
// Nodes are namespaces on this host (see package testbed). They run containers when the demo runs as root, and native
// processes with DRIVER=exec or as another user. Where namespaces are not available, the agents share the loopback
// interface and `drover node lost` marks the failed node as lost.
package main
