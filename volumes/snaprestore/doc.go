// Package snaprestore decides which snapshots a revert with data restores, and when a failed update is undone. It
// consists of pure functions of a snapshot of the state.
//
// Reverting a job to a version restores each volume as that version last left it: from the first snapshot that a later
// version has used. A restore records the replaced contents as a snapshot of the reverting version, so the same rule
// also leads forward again. Without a version, a revert undoes the job's state.LatestUpdate.
//
// Conflicts decides where old code may start without its data, for every kind of rollback.
//
// Package volumes/snapleader carries out the resulting state.SnapshotRestore.
package snaprestore
