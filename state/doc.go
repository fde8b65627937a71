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
// level. That includes every string that apply stores in a row. To change the behavior, branch on the level.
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
// Use node pools as the example. A kind has four files, and each is registered in one list:
//
//	state/node_pool.go                  row, table, commands       state/store_tables.go: tables, EventPayload
//	api/nodepools.go                    responses, routes, client  api/route.go: Routes
//	api/server/nodepools.go             handlers                   api/server/handler.go: routes
//	cmd/drover/internal/node/pool.go    CLI commands               cmd/drover/commands.go: commands
//
// A route that writes also needs an entry in api/server/admission.go.
//
// The new commands need a new feature level. Raise MaxLevel in state/store_tables.go, unless it has already been raised
// since the last release, and add the feature to internal/feature/levels.go.
//
// The tests are state/node_pool_test.go, api/server/nodepools_test.go with a request for every route, and a story in
// cmd/drover/testdata that runs every command successfully, with wrong usage and, where supported, with --json.
// Regenerate docs/reference/routes.md with go test ./api/server -run RoutesPage -rewrite.
//
// Snapshots, backups, hashes, watches and events iterate over the list of tables and need no changes. A table that
// holds secrets declares backupEncrypted.
package state
