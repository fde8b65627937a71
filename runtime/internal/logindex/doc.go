// Package logindex records when a task wrote each part of its two log files, which contain no times themselves.
//
// The caller samples the files' sizes and modification times. Each sample in which a stream has grown adds a Mark to
// that stream's index file. Marks have a fixed size and are searched on disk, so memory does not grow with the log, and
// they are dropped only with the output that they describe. The files are not synced: output that has lost its marks
// is treated like output that was written while the agent was down.
//
// Offsets count all bytes that a stream has ever held. They exceed positions in the file by Index.Base once the file
// has been truncated or rewritten. A Sentinel detects truncation.
//
// The package reads neither the logs nor the clock. An Index is not safe for concurrent use.
package logindex
