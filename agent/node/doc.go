// Package node implements the worker side of an agent. It registers the node, polls the servers for its allocations,
// runs them with package runtime, and reports their status. It also serves requests for individual allocations
// (alloc_*.go), and finds what uninstalling must remove (traces*.go).
//
// The node's parts of the subjects, such as network/netnode, images/imagenode and volumes/dirvolume, are opened and
// run in client.go.
//
// An allocation is stopped only on the newest response from the node's own cluster. An unreachable server, a stale
// response or an empty response never stops an allocation.
//
// Open fingerprints the node and opens its drivers, Run runs until its context is canceled, and Close releases the
// drivers while tasks keep running. All other methods are safe for concurrent use.
package node
