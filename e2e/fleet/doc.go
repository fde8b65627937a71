// Package fleet provides large clusters for benchmarks. The servers are processes of the real binary with their logs on
// a real disk. All nodes are simulated in one further process. A simulated node talks to the servers with the real code
// (node.Link) and reports its allocations as running without starting anything. It neither gossips nor listens, so the
// servers are configured with server.lease_only.
//
// A program that uses the package must call Main first, because the package re-executes the program as the simulator
// process.
package fleet
