// Package imagebackup finds imported images in off-site backups, reports those that have no copy left, and writes the
// archives that backups contain.
package imagebackup
