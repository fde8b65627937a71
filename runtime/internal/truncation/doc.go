// Package truncation detects that a file was truncated, whatever was written to it afterwards.
//
// It preallocates a sentinel block far beyond the end of the file. Readers and writers do not see that block, and every
// truncation frees it. The file system must support fallocate(2) and the FIEMAP ioctl, as ext4, XFS and Btrfs do.
package truncation
