// Package server implements the server role of an agent: the replicated state, and the leader's work while this server
// is the leader.
//
// Every server serves the nodes' polls (protocol.go, poll_wait.go, assignments.go), bootstraps or joins the cluster
// (bootstrap.go, admit.go), compares its state with the other servers' (statehash.go), and takes scheduled snapshots
// (internal/backup). For the duration of a term (leader.go), the leader also runs the scheduling loop (schedule.go),
// detects node failures (internal/liveness), commits node reports (reports.go), scales task groups (autoscale.go) and
// manages the Raft configuration (servers.go).
//
// Scheduling decisions are made by package sched, and transport is left to packages consensus and api. Open restores
// the state, Run participates in the cluster until its context is canceled, and Close transfers leadership. All other
// methods are safe for concurrent use.
package server
