// Package released tests that the current code opens the data directories and backups of released versions.
// testdata/<commit>.tar.gz holds the files that a release wrote and its API responses about them:
//
//	server/            data directory of a server, killed just after a write: a snapshot, raft.db, raft.wal
//	client/            data directory of a node with running allocations
//	backup.snap        an operator's backup
//	answers.json       the released server's responses from that data, by path
//	credentials.json   a token and the recovery code, if the cluster is secure
//
// The cluster of dc63e9f is open. The later ones are secure, and their allocations have checks, templates and
// variables. The log of 2406dcca also has entries that feature level 5 applies differently.
//
// `go run ./e2e/released/make <commit>` writes an archive and requires root. Each new release gets its own archive.
package released
