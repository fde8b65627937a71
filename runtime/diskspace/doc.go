// Package diskspace accounts for a machine's disk space.
//
// Stat and Measure read file systems and directory trees. Capacity and NextToDelete are pure functions that decide what
// a node offers and which finished allocation it deletes. Watch maintains the condition DiskSpaceLow. The package
// deletes nothing itself.
package diskspace
