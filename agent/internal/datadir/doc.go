// Package datadir implements the file system side of an agent's data directory: its lock, format version, permissions
// and free space check. The identity that the directory stores is managed by agent.DataDir.
package datadir
