// Package tunnel provides WireGuard on a node whose kernel lacks it, with wireguard-go as a library.
//
// The link is a persistent TUN link (link.go), which the tunnel serves (child.go): an unprivileged process that
// outlives the agent (see package daemon). The link and its routes remain while no tunnel runs, so the kernel then
// drops the packets for other nodes. They are not sent in plaintext, and their connections are not reset.
//
// The agent configures the tunnel with WireGuard's own protocol (uapi.go), through a [Process]. The tunnel stores
// nothing, and never contacts the cluster.
//
// It is not part of the edge, because that parses requests from the internet and must not have the node's private key,
// and because an edge that was replaced keeps running for its connections, whereas a link has only one reader.
package tunnel
