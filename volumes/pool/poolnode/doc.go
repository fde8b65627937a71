// Package poolnode implements a node's side of pool volumes. It reports the contents of the node's storage pool to the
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
//   - A file system with errors is not replicated, and replicas keep their data from before its repair.
//
// # Growth
//
// A volume without a stated capacity grows as it fills. That is the exception to the rule about assignments: it needs
// neither the leader nor the volume's goroutine, which may be busy. The leader only follows the reported size. If the
// kernel refuses to grow a mounted file system, the tasks restart once the volume is nearly full, and not earlier.
//
// # Units
//
// The volumes that allocations write together form a unit. Whichever of them a replica requests, the primary captures
// all at one instant and announces their snapshots. The replica's node fetches those and commits them atomically. Its
// replicas of a unit are thus always of one instant, and a failover only has to choose a node.
package poolnode
