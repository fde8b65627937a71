// Package audit implements a server's audit log, which records actions and denied requests as JSON lines in the data
// directory.
//
// The log consists of four journals, each a directory of files that are rotated daily. The changes journal records
// commands from the Raft log and is the same on every server. The others are local to the server: notes records shells,
// logins and secret reads, refused records denied requests of known actors, and anonymous records denied requests
// without a valid token. Each journal has a separate size limit, so a flood of denials cannot displace other records.
// Denials are also rate-limited per actor.
//
// The package does not decide what to record and never blocks an action. Lines that cannot be written are counted, and
// the count is logged after the next successful write; the other servers' journals still hold all changes. The server
// stops accepting writes before the disk is full; see agent.DataDir.Writable.
//
// Off-site backups contain an archive of each server's log, which a restore merges into the log of its server.
//
// A Log is safe for concurrent use.
package audit
