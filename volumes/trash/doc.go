// Package trash keeps the data of deleted volumes on a node for a week, or until its space is needed.
//
//	BIN/ID/entry.json  the caller's description, the size and the age
//	BIN/ID/data        the directory, which was renamed
//
// An entry exists while it has data, so the process may be killed at any moment. Its age is the time that agents have
// run since, by the monotonic clock. Neither a wrong date nor a long outage therefore removes it early.
//
// The package does not know what the data is. All methods are safe for concurrent use.
package trash
