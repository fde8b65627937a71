// Package fileattrs saves and restores the metadata that restic loses: the extended attributes and ACLs of the top
// directory, and the attribute names and link targets that are not UTF-8.
//
// The metadata is stored in tags of the restic snapshot. It is thus encrypted and expires with the snapshot, and a
// restore with restic alone writes no additional file. Most snapshots need no tag.
package fileattrs
