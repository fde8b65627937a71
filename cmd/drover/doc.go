// Command drover is the whole of Drover in one binary: the agent, the command line that talks to it and, started again
// by the agent under other names, the embedded containerd, its shim and the first process of exec tasks.
//
// To add a command, write its constructor in a file that is named after it (job_scale.go) and add a line to the tree in
// commands.go; a noun whose verbs fit in one file lists them there (node_pool.go). Completion, manual pages and the
// test that every command has stories follow from the tree.
//
// A command prints to app.out and app.err and returns errors; main turns them into exit codes. Both streams escape
// control characters (terminal.go). A command is made of:
//
//   - app.ask: a RunE with a client. Commands that ask no agent have the annotation offline. target says whom it asks.
//   - output: -o, --json and -t. printList prints lists by their columns, printNamed one thing.
//   - query: --stale and --watch. fetch, fetchAll and find read through it.
//   - monitoring: --detach and --timeout of commands that change a job.
//   - table, facts and humanize.go: rows, values, times and sizes as people read them.
//   - app.byteStream: logs and files, which a pipe must get unchanged.
//   - app.readInput, app.confirm, app.transfer, completeFlag.
//
// Stories are in testdata, told to an agent with a fake driver, and in e2e/cli/testdata, told to a cluster by
// `make test-cli`.
package main
