// Package netleader derives the network table (nodes, services and routes) from a server's state and serves it to
// nodes as incremental updates.
//
// On the leader, Controller moves the floating IPs of unreachable nodes, maintains the relays between sites, and
// requires encryption in an upgraded cluster.
package netleader
