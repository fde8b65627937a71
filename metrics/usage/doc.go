// Package usage stores the resource usage history of tasks and their node in small files on the node.
//
// A Store keeps 10-second samples for at least an hour, and the mean and maximum of every 5 minutes for at least 3
// days. Each file is self-contained and consists of checksummed frames. Series are numbered in order of first
// appearance, and values are stored as deltas from the series' previous values. The oldest files are deleted. Nothing
// is synced to disk: Open truncates a frame that a crash left incomplete.
//
// The package neither measures usage nor checks permissions.
//
// A Store is safe for concurrent use.
package usage
