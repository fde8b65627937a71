// Package logs keeps copies of the recent output of other nodes' tasks on a server's disk, outside Raft.
//
// Each task has one file, with a line of JSON for each [api.LogCopy] that was received. A file that has grown too large
// is rewritten with its newest lines. Nothing is synced: readers skip damaged lines, and a restarted server has a new
// store ID, for which the nodes send everything again.
//
// A [Store] is safe for concurrent use.
package logs
