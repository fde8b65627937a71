// Package shortnames decides which DNS names of services, such as db.shop, could be public names. Its list of top-level
// domains changes between versions, so the Raft state machine must not use it. Its functions are pure.
package shortnames
