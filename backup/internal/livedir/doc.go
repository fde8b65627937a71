// Package livedir reads directories that tasks may be writing to. A Version tells whether one changed while it was
// read, and a Mirror copies one so that its writers have to be paused only briefly.
//
// It detects changes by the inodes, sizes and times of files. Two precautions make those reliable. Times are coarse, so
// it waits until a further write must get a later one. And a write through a memory mapping changes a time only if its
// page is clean, so it flushes the file system. Data that is read after both is valid if the times remain the same.
//
// The directories are untrusted. The package follows no symbolic link below them, and opens only directories and
// regular files.
package livedir
