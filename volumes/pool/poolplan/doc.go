// Package poolplan decides where the primaries and replicas of pool volumes belong, and explains their condition. Like
// package sched, it consists of pure functions of a snapshot and a time.
//
// The volumes that one allocation mounts form a unit, which moves and fails over as a whole. Each call decides at most
// one step for each unit, in this order of precedence:
//
//	forget.     Members on nodes that have left the cluster are dropped.              planner.go
//	move.       A move in progress advances, or is canceled.                          move.go
//	failover.   A fenced singleton continues on a replica if its primary is lost.     failover.go
//	drain.      A move starts if the primary's node is draining.                      move.go
//	fit.        A move starts if the job has no room where it failed over to.         failover.go
//	replicas.   Missing replicas are added, and surplus ones are released afterwards. replicas.go
//
// Directories become pool volumes in conversion.go, and conversion_drain.go chooses those that follow a drain.
//
// The state machine checks every step again, so a stale decision can delay a volume but never endanger its data.
package poolplan
