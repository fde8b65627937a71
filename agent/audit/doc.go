// Package audit is the audit log of one server: who did what, and who was refused, as JSON lines in its data directory.
//
// It owns two journals, each a directory of files that begin anew every day. In changes is what the cluster's log says,
// the same on every server; in notes what this server alone decided: refusals, shells, logins, reads of secrets. They
// have their bounds apart, so that nobody can wash a change away with a flood of refused requests.
//
// It refuses: deciding what is worth a line, and stopping anything. A line that cannot be written is counted, and the
// next one that can says how many are missing; what changes something is then in the other servers' journals. Before
// this directory's disk is full the server stores nothing new, see agent.DataDir.Writable.
//
// A Log may be used from any goroutine.
package audit
