// Package poolleader implements the leader's side of the protocol for pool volumes. It derives each node's assignments
// from the state, and keeps the nodes' latest reports in memory.
//
// A report is written to the log only if it can change a decision, or if the stored one has become old. An idle volume
// therefore costs one entry every few minutes, while readers on the leader still see the current age of each replica.
package poolleader
