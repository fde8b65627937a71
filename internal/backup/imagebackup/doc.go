// Package imagebackup finds imported images in off-site backups, and writes the archives that backups contain.
package imagebackup
