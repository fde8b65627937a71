// Package locality finds the allocations that last wrote to a group's node-local volumes and sticky disks, or that
// last published its ports. Placement returns to their nodes, so garbage collection must keep them.
package locality
