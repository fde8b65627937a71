// Package server implements the server role of an agent: the replicated state, and the leader's work while this server
// is the leader.
//
// Every server serves the nodes' polls (protocol.go, poll_wait.go, assignments.go), bootstraps or joins the cluster
// (bootstrap.go, admit.go), and compares its state with the other servers' (statehash.go). For the duration of a term
// (leader.go), the leader also runs the scheduling loop (schedule.go), commits node reports (reports.go), rotates keys
// (keys.go) and manages the Raft configuration (servers.go).
//
// The leader's other loops belong to their subjects, such as nodes/liveness, ingress/acme and volumes/dirvolume. A file
// with the subject's name connects each to the term, and leader.go starts it.
//
// Scheduling decisions are made by package sched, and transport is left to packages consensus and api. Open restores
// the state, Run participates in the cluster until its context is canceled, and Close transfers leadership. All other
// methods are safe for concurrent use.
package server
