// Package alerts notifies a webhook when a cluster problem appears and when it is resolved.
//
// Every server tracks the problems, so a new leader knows which ones its predecessor reported, but only the leader
// sends. Nothing is persisted: a server that restarts and becomes leader reports open problems again under the same
// key.
//
// Package sched decides what counts as a problem.
package alerts
