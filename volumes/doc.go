// Package volumes manages a node's volumes: directories that operators create and that outlive allocations.
//
// A volume is a single directory that either exists completely or not at all. A copy is staged under a temporary name
// and renamed once it is on disk. The caller chooses a directory name that is never reused, so a delayed operation
// cannot affect another copy. A symbolic link with the volume's name points to its current directory.
//
// Export and Import exchange a directory's contents with users as standard tar archives.
//
// The package uses neither the network nor the clock. The cluster's state decides which node holds a volume.
package volumes
