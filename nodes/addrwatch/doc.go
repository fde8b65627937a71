// Package addrwatch notices that a machine has lost an address of its agent, and decides whether the agent should
// restart with another one. A Watcher belongs to one goroutine.
package addrwatch
