// Package tasklog defines the values in which a node passes on the output of its tasks: which logs exist, positions in
// them, and batches of lines. It does no I/O.
//
// It also encodes the copies of logs that servers keep. A node sends the lines (logs/logsend), and package logs stores
// them and selects from them for a reader. Every line has its position in its stream, so gaps and repetitions follow
// from the lines alone.
package tasklog
