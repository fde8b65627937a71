// Package snapleader has the leader's two loops for the snapshots of pool volumes. Neither keeps anything that a new
// leader would need, and every request to a node can be repeated.
//
// RunUpdates takes the snapshots before updates. It sends a request to a volume's primary node for each of
// state.Snapshot.DueSnapshots, and records the result in the job's rollout. A node replaces a deployment's snapshot
// only for a request of a higher Raft index, and the new version cannot be placed while a snapshot is due. A request to
// replace a snapshot is announced in the log first, which keeps that snapshot due until there is a result.
//
// A Restorer carries out each state.SnapshotRestore:
//
//   - A node replaces a volume only while its assignment names the restore, and mounts it only once that has ended. A
//     late request therefore never undoes the writes of a job that has started again.
//   - A node takes the snapshot of the replaced contents only if it does not have it yet.
//   - A primary does not replicate in the meantime, so a replica that takes over has the former contents. The restore
//     then starts again on that node.
package snapleader
