// Package taskapi opens a Unix socket in the secrets directory of each task, and merges their connections into one
// net.Listener.
package taskapi
