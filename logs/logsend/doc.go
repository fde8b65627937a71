// Package logsend copies the recent output of a node's tasks to one server on another machine.
//
// Each round sends one request. It has every task's new lines, or the newest of them if they exceed the task's share.
// A task whose copy has a gap then waits for its turn to send all its recent output, from a separate budget. So a
// server that starts without copies is current after one round, and gets the older lines later.
//
// Nothing is persisted: when the agent restarts or the server's store ID changes, every task starts over. A [Sender] is
// used by one goroutine.
package logsend
