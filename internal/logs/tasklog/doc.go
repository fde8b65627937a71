// Package tasklog defines the values in which a node passes on the output of its tasks: which logs exist, positions in
// them, and batches of lines. It does no I/O.
package tasklog
