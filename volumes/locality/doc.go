// Package locality finds the allocations that last wrote to a group's node-local volumes and sticky disks. Placement
// returns to their nodes, so garbage collection must keep them.
package locality
