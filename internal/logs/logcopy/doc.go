// Package logcopy encodes the lines of the copies of task logs that servers keep. It does no I/O.
//
// A node sends the lines (agent/node/internal/logsend), a server stores them (agent/server/internal/logstore), and any
// server selects from them for a reader (api/server/internal/logview). Every line has its position in its stream, so
// gaps and repetitions follow from the lines alone.
package logcopy
