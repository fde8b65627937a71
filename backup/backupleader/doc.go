// Package backupleader takes, expires, verifies and restores off-site backups. A Service lives for one term of a
// leader.
//
// One goroutine does all writing at the location: backups, changes of the recovery code, pruning and verification.
// Restores run beside it, and interrupt pruning. The location is the source of truth, and the state's list of backups
// is a cache of its manifests. Between backups, nothing is sent to the location.
//
// A damaged repository is never repaired or pruned. Backups continue in a replacement (damage.go), and the damaged one
// is deleted with its last backup. Pruning needs no free space (full.go), nor does a takeover (takeover.go).
//
// Nodes never have the location's credentials. They reach a repository through a grant, which exists only while the
// leader waits for their response.
package backupleader
