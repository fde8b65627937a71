// Package poolvolume defines the stored state of a volume in a storage pool, and the transitions that involve only that
// volume: which node is its primary, which nodes hold replicas, and how far a move has progressed. Package state
// exports the types, and checks the preconditions that involve nodes and allocations.
//
// The state says what each node should have, and nodes report what they have. Whenever a node's role changes, it gets a
// new epoch, and its reports count only if they carry that epoch. A delayed report therefore never confirms a newer
// assignment.
//
// Times are dates, that is, the leader's wall clock in Unix nanoseconds, unless they are marked as cluster time.
// Cluster time pauses without a leader while tasks keep writing, so it would understate a loss.
//
// The transitions are part of the state machine. They modify their receiver, which must be a Clone of the stored value.
package poolvolume
