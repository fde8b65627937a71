// Package restores carries out each state.SnapshotRestore on the leader. It keeps nothing in memory, so a new leader
// continues from the rows, and every request to a node can be repeated:
//
//   - A node replaces a volume only while its assignment names the restore, and mounts it only once that has ended. A
//     late request therefore never undoes the writes of a job that has started again.
//   - A node takes the snapshot of the replaced contents only if it does not have it yet.
//   - A primary does not replicate in the meantime, so a replica that takes over has the former contents. The restore
//     then starts again on that node.
package restores
