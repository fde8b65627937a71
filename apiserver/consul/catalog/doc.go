// Package catalog derives the rows of the Consul-compatible catalog from a server's state. Package consul serves them
// on every agent.
//
// Each row is identified by a hash of its contents. An agent sends the hashes that it has and receives the difference,
// so any server can continue where another left off, also after a restore.
package catalog
