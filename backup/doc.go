// Package backup writes and reads the snapshots that define off-site backups.
//
// A backup is one snapshot in the cluster's repository, with the tag "manifest" and two files: /manifest.json names the
// snapshots of the volumes and images, and /state.snap is the cluster's state. It is written after everything that it
// names, so a backup either exists whole or not at all.
package backup
