// Package netleader derives the network table (nodes, services and routes) from a server's state and serves it to
// nodes as incremental updates.
//
// On the leader, Controller moves the floating IPs of unreachable nodes, and maintains the relays between sites.
package netleader
