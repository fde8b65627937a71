// Package state implements the cluster's replicated state machine. It defines the rows (Job, Node, Alloc and others),
// the commands that change them, the immutable Snapshot of all tables at one Raft index, and the Store that replaces
// one snapshot with the next.
//
// The package is responsible for the wire format and validation of rows, the deterministic application of commands, the
// plan verifier that prevents a plan from overcommitting a node, watches, events and the snapshot file. It does not
// read clocks, use randomness or log. Its only I/O is through the readers and writers that callers pass in.
//
// File names start with their subject, such as job_, alloc_ or store_, and the doc.go of each subject's folder names
// its handlers and commands. The view_ files define results that are computed on demand and never stored. The
// subpackages hold what commands need, and other folders use too:
//
//   - feature: what each feature level adds
//   - cause: the codes that accompany messages
//   - rule, entrypoint: the routing rules and the entry points of the ingress
//   - site: where a node is, and how other nodes reach it
//   - sources, netshare, varref: the syntax of artifact sources, of NFS and SMB shares, and of references to variables
//
// A write takes these steps:
//
//  1. A handler or a controller builds a Command, which carries its own times and IDs.
//  2. Encode validates it once, before it enters the log, so the Validate methods may change in any version.
//  3. Package consensus replicates it. On every server, the Raft state machine is the only writer of the Store.
//  4. The Store applies the command, publishes the next Snapshot and its events, and wakes the watches.
//
// Any goroutine may read a Snapshot without locking and keep it indefinitely. Stored rows are immutable: to change one,
// copy it, modify the copy and put it. Timestamps in rows are cluster time. Each table lists them, and store_time.go
// converts them to wall-clock time for readers.
//
// The behavior of apply is frozen for each feature level. Read the rules in state/feature/doc.go before you change a
// row or a command.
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
