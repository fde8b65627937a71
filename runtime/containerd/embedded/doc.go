// Package embedded builds the containerd daemon and its shim into the Drover binary, so that a node needs only runc.
//
// The binary re-executes itself: as "drover containerd …" it is the daemon, and under the name containerd-shim-runc-v2
// it is the shim for the containers of one allocation. Both are separate processes that outlive the agent. The package
// selects containerd's plugins and omits CRI, tracing and the device mapper. Importing it links all of containerd's
// server, so only cmd/drover and tests do. Main must be the first thing that main calls.
package embedded
