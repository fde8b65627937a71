// Package netleader derives the network table (nodes, services and routes) from a server's state and serves it to
// nodes as incremental updates.
package netleader
