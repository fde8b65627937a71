// Package audit is the audit log of one server: who did what, and who was refused, as JSON lines in its data directory.
//
// It owns four journals, each a directory of files that are rotated daily. changes has what the cluster's log records,
// the same on every server. The others have what this server alone decided: notes has shells, logins and reads of
// secrets, refused has the refusals of known actors, and anonymous those of requests without a valid token. Each has
// its own size limit, so a flood of refusals cannot displace other records. Refusals are also rate-limited by actor.
//
// It refuses: deciding what is worth a line, and stopping anything. A line that cannot be written is counted, and the
// next one that can says how many are missing; what changes something is then in the other servers' journals. Before
// this directory's disk is full the server stores nothing new, see agent.DataDir.Writable.
//
// A Log may be used from any goroutine.
package audit
