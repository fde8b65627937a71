// Package tasklog encodes the lines of the copies of task logs that servers keep. It does no I/O.
//
// A node sends the lines (logs/logsend), a server stores them (logs), and any
// server selects from them for a reader (logs). Every line has its position in its stream, so
// gaps and repetitions follow from the lines alone.
package tasklog
