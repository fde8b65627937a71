// Package fencing tracks the leases of singletons on the leader, and decides when to fence their allocations.
//
// Renewals are kept in memory, for one term. A new leader counts every lease from the start of its term, which is later
// than any renewal that a quorum confirmed for an earlier leader. The package reads no clock.
package fencing
