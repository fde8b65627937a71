// Package logs keeps copies of the recent output of other nodes' tasks on a server's disk, outside Raft, so that it can
// be read while a node is down. Its folder also owns the export of logs. Package runtime writes the log files on a
// node.
//
// Each task has one file, with a line of JSON for each [api.LogCopy] that was received. A file that has grown too large
// is rewritten with its newest lines. Nothing is synced: readers skip damaged lines, and a restarted server has a new
// store ID, for which the nodes send everything again. A [Store] is safe for concurrent use.
//
//	logsend    copies the recent output of a node's tasks to a server on another machine
//	logexport  forwards all output of a node's tasks to an OTLP receiver
//
// The other parts are in these files:
//
//	rows        state/log_settings.go
//	wire types  api/logs.go, api/log_config.go, api/peer_logs.go
//	handlers    apiserver/log*.go, apiserver/job_logs*.go
//	commands    cmd/drover/internal/alloc (logs), cmd/drover/internal/operator (logs)
//	wiring      agent/server/log_copies.go, agent/node/log_*.go
//
// In each round, a node's logsend.Sender sends the new lines to a server, which calls [Store.Add]. `drover logs`
// normally reads the files on the node. If that is down or has deleted them, apiserver/log_copies.go asks the servers
// for their copies ([Store.Read]). [Query.Select] then picks the lines that the node would have returned, and marks the
// gaps.
package logs
