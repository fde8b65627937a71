// Package snapleader is the leader's loop that takes the snapshots before updates. It sends a request to a volume's
// primary node for each of state.Snapshot.DueSnapshots, and records the result in the job's rollout.
//
// It keeps nothing that a new leader would need. A node replaces a deployment's snapshot only for a request of a higher
// Raft index, and the new version cannot be placed while a snapshot is due, so repeating a request is harmless. A
// request to replace a snapshot is announced in the log first, which keeps that snapshot due until there is a result.
package snapleader
