// Package pool stores a node's pool volumes: ext4 images on an XFS file system that supports reflinks.
//
// # Images and snapshots
//
// The primary node of a volume has its live image, which tasks mount through a loop device. A snapshot is a clone of
// the live image, taken after syncing its file system. It holds what a power failure at that moment would have left.
// Only a backup, or a snapshot of several busy volumes, freezes file systems; see package fsfreeze. Snapshots are
// immutable. A replica has snapshots but no live image.
//
//	DIR/pool.img                         the pool's XFS image, unless DIR is on XFS
//	DIR/xfs/                             its mount point
//	DIR/[xfs/]volumes/ID/live.img        the live image
//	DIR/[xfs/]volumes/ID/snapshots/      NAME.img and NAME.json
//	DIR/[xfs/]volumes/+deleted/          deleted volumes; see package trash
//	DIR/mounts/ID, DIR/mounts/ID@HANDLE  mounted volumes and snapshots
//
// Every image is prepared under a temporary name, synced and renamed, so the process may be killed at any moment. Loop
// devices detach themselves when their last mount goes away. An image that is still attached is never attached again.
//
// # Replication
//
// SendWithUnit writes the difference between two snapshots, and Stage applies it to a clone of the older one.
// Blocks that two
// snapshots share have the same physical address, so the difference follows from their extent maps. If the nodes have
// no snapshot in common, they compare hashes of blocks instead. PullHistory copies the other snapshots in the same way.
// Stage and Commit update the replicas of several volumes atomically.
//
// # Space
//
// A write to a block that a snapshot shares needs a new block, and a full pool causes I/O errors inside volumes. Part
// of the pool, its headroom, is therefore never offered to volumes, and Maintain deletes snapshots to keep it free. The
// pool's own image is fully allocated and grows ahead of demand, so other files cannot take its space.
//
// The snapshot of an update has a Protection. It reserves nothing, but outlasts the others until half of the headroom
// is in use. Maintain then deletes it or, if it is pinned, halts the volume that overwrites it.
//
// Permanent snapshots, which only users delete, cannot be reclaimed. Their distinct blocks and the capacities of all
// volumes must fit in the pool together. The type budget has this rule, and only recovery may break it.
//
// The package does not use the network and does not decide which node holds a volume. All methods are safe for
// concurrent use.
package pool
