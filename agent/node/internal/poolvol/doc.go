// Package poolvol implements a node's side of pool volumes. It reports the contents of the node's storage pool to the
// leader, carries out the assignments that it gets back, replicates volumes between nodes, and mounts them for tasks.
//
// One goroutine per volume reconciles the disk with the latest assignment. Assignments are not stored, so a restarted
// agent mounts and changes nothing new until it has heard from the leader. These rules protect the data:
//
//   - An empty image is created only while the cluster has not recorded the volume's creation.
//   - Nothing changes while the node's data has a higher generation than its assignment.
//   - A live image is deleted only if another node has taken over exactly its contents, or a user has deleted the
//     volume. Otherwise it is kept as a lost-* snapshot.
//   - A volume without an assignment is left alone.
package poolvol
