// Package dirvolume implements directory volumes on the leader and on nodes. Package volumes stores the directories.
//
// On the leader, Controller sends the pending operations in the volume rows to nodes, and commits their progress. It
// also checks that the directories still exist, and has them measured for conversions to pool volumes.
//
// On a node, Manager carries out those operations in the background. It creates a directory, copies it from another
// node, moves it to the trash, or brings it back. It also passes the data of a sticky ephemeral disk on to the next
// allocation (sticky_disk.go).
//
// Every request can be repeated, so a new leader continues from the rows.
package dirvolume
