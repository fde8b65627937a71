// Package state implements the cluster's replicated state machine. It defines the rows (Job, Node, Alloc and others),
// the commands that change them, the immutable Snapshot of all tables at one Raft index, and the Store that replaces
// one snapshot with the next.
//
// The package is responsible for the wire format and validation of rows, the deterministic application of commands, the
// plan verifier that prevents a plan from overcommitting a node, watches, events and the snapshot file.
//
// It does not read clocks, use randomness or log, and it imports no other top-level package of this module. Its only
// I/O is through the readers and writers that callers pass in.
//
// Any goroutine may read a Snapshot without locking and keep it indefinitely. Stored rows are immutable: to change one,
// copy it, modify the copy and put it. The only writer is the Raft state machine, which calls Store.Apply from one
// goroutine at a time.
//
// File names start with their subject, such as job_, alloc_ or store_. The view_ files define results that are computed
// on demand and never stored.
//
// # Mixed-version clusters
//
// Servers of different versions compare hashes of their tables, so the behavior of apply is frozen for each feature
// level. That includes every string that apply stores in a row. To change the behavior, branch on the level. TestReplay
// checks this with logs that the releases recorded, which are never regenerated.
//
// A cluster serves only from feature.MinLevel on. The branches for lower levels exist to replay the logs and to migrate
// the snapshots of older releases.
//
// Apply must not depend on the Go toolchain either. Use package stabletext for case mapping and regular expressions.
//
// In new code, the leader infers and apply only checks and stores. Work out defaults, renames and the like before
// proposing, and carry the result in the command with a check-and-set index. A release freezes each guess that apply
// makes, as level 6 did with job_defaults.go, job_pod_variables.go and job_rename.go.
//
// A new field of a row or command must have omitempty, so that rows that do not use it keep their bytes and hashes. It
// must also be the last field of its struct, because packed commands identify fields by position.
//
// Timestamps in rows are cluster time. Each table lists them, and store_time.go converts them to wall-clock time for
// readers.
//
// Encode validates a command once, before it enters the log, so the Validate methods may change in any version.
//
// # Adding a kind of row
//
// Use node_pool.go as the example.
//
//  1. Choose the feature level, which must not be a released one: see state/feature/doc.go.
//  2. Write the row, its Snapshot methods and its tableSpec, and append the table to tables in store_tables.go. The
//     spec must declare backup. A table that holds secrets declares backupEncrypted.
//  3. Write the commands, each with info, apply and, for input from users, validate. info returns the level, and a
//     user's request ID or the leader's term. List the commands in the spec, and in everyCommand in codec_test.go.
//  4. If the row has cluster times, list them in the spec's times, and convert them for readers as in store_time.go.
//  5. For events, add a topic to store_events.go and to the spec, a field to EventPayload, a case to topicCapability in
//     apiserver/events.go, and texts to apiserver. Otherwise, give the reason in
//     TestEveryTableHasATopic.
//  6. Decide what deletes the rows, and what happens to them when their namespace, job or node is deleted.
//  7. Test the commands as in node_pool_test.go.
//  8. Add the routes (apiserver/doc.go) and the CLI commands (cmd/drover/doc.go). Add the feature to the manual, to
//     its subject's doc.go and to the soak test's model in e2e/model/soak.
//
// Snapshots, backups, hashes and watches iterate over the list of tables and need no changes.
package state
