// Package shares is the volume backend for NFS exports and SMB shares.
//
// Each use of a share by an allocation has its own mount point, and a record next to it that is written before the
// mount and deleted after the unmount. The records contain no credentials. The package never accesses a mounted share
// itself: it reads the mount table, and leaves every other system call to a Mounter.
package shares
