// Package copyrecord defines the file that records what volume_mount.copy_from has copied into a volume. It is in the
// volume so that moves and backups include it. Tasks can change it.
package copyrecord
