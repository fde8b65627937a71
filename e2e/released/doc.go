// Package released tests that today's code opens what users have: data directories and backups of released versions.
// testdata/<commit>.tar.gz holds what the binary of a release wrote, and what it answered about it:
//
//	server/            data directory of a server, killed just after a write: a snapshot, raft.db, raft.wal
//	client/            that of a node whose allocations run
//	backup.snap        an operator's backup
//	answers.json       what the released server answered from that data, by path
//	credentials.json   a token and the recovery code, if the cluster is secure
//
// The cluster of dc63e9f is open. That of 3c37025c is secure, and its allocations have checks, templates and variables.
//
// `go run ./e2e/released/make <commit>` writes an archive, as root. A new release gets its own.
package released
