// Package netview answers questions about the network from a state.NetTable or a snapshot: which services have changed,
// which endpoints are lost, which addresses a node must not dial, and which short names are withheld.
//
// Its functions are pure. The Raft state machine must not use them, because the list of top-level domains behind
// MayBePublic changes between versions.
package netview
