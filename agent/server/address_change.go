package server

import (
	"context"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/state"
)

// peerQueryTimeout limits a quick request to another agent, such as a ping of a node's previous address.
const peerQueryTimeout = time.Second

// addressChanged reports whether a node that registers from a new address has left its old one. Two live nodes with one
// ID (a copied data directory) are rejected. A node whose address changed must not have to wait until it is declared
// down, because the eviction guard may delay that indefinitely if all nodes have moved.
func (s *Server) addressChanged(ctx context.Context, t *term, n *state.Node) bool {
	old := s.store.Snapshot().Node(n.ID)
	if old == nil || old.Status == state.NodeStatusDown || old.PeerAddr == n.PeerAddr {
		return false
	}
	target := []api.ProbeTarget{{NodeID: n.ID, PeerAddr: old.PeerAddr}}
	pingCtx, cancel := context.WithTimeout(ctx, peerQueryTimeout+s.probeAllowance(target))
	pong, err := s.peers.To(old.PeerAddr).Ping(pingCtx)
	cancel()
	if err == nil && pong.NodeID == n.ID && pong.PeerAddr == n.PeerAddr {
		return true // the same agent, with another interface, site or public address
	}
	if err == nil && pong.NodeID == n.ID && old.BootID != n.BootID {
		s.recordDuplicate(n, "")
	}
	evidence := nodes.EvidenceNone
	if err != nil {
		evidence = t.s.probeNodes(ctx, target)[n.ID]
	}
	if evidence == nodes.EvidenceAccepts && s.needsCallback(old) { // see refusesInSite
		evidence = nodes.EvidenceRefused
	}
	if !hasMoved(old, n, pong, evidence) {
		return false
	}
	t.log.Warn("node has a new address", "node", n.Name, "id", n.ID, "was", old.PeerAddr, "is", n.PeerAddr)
	return true
}

// hasMoved decides whether a node has left its old address, given the ping response from that address or, if there was
// none, the evidence from the servers' probes.
func hasMoved(old, n *state.Node, pong *api.PingResponse, evidence nodes.Evidence) bool {
	switch {
	case pong != nil:
		return pong.NodeID != n.ID // another agent has the address now
	case evidence == nodes.EvidenceSilent:
		return true // a quorum of servers cannot reach the address
	case evidence == nodes.EvidenceRefused:
		// The host is up but its agent is not. It may still run this node's tasks while a copy of its data directory
		// registers from elsewhere. An equal kernel boot ID proves that it is the same host at a new address.
		return old.BootID != "" && old.BootID == n.BootID && n.Boot > old.Boot
	}
	return false
}

// refreshAddresses updates the address of one live server in the Raft configuration per call. A server that restarts
// without gossip peers relies on these addresses to find the others.
func (t *term) refreshAddresses(ctx context.Context) {
	id, err := t.s.raft.RefreshAddress(ctx, t.s.members.Alive)
	if err != nil {
		t.log.Debug("cannot update a server's address in the Raft configuration", "server", id, "error", err)
	}
}
