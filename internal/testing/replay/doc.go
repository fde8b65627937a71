// Package replay reads, writes and replays recorded Raft logs. A recording holds what a released state machine did with
// each entry. e2e/released/record writes recordings, and TestReplay in package state checks them.
//
// A recording is text with tab-separated fields. Each log has a name, an optional snapshot to start from, and entries:
//
//	log       NAME
//	snapshot  one line of a snapshot file
//	entry     INDEX  TERM  LEVEL  RESULT  TABLE=HASH...  COMMAND
//
// LEVEL is the feature level that the command needs. Only the hashes that changed are listed, cut to 32 bits. COMMAND
// is JSON, or hexadecimal for the binary encodings.
//
// The recorder compiles this package with released versions of state, so it uses only names that all of them export.
package replay
