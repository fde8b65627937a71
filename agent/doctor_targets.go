package agent

import (
	"net"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
)

// probeTarget is another member. Unknown addresses are "".
type probeTarget struct {
	id, name         string
	rpc, gossip, api string
	inGossip         bool // the member is known to gossip
}

// probeTargets lists the other members. It does not rely on gossip alone, which misses nodes whose gossip port is
// blocked.
func (d doctor) probeTargets() []probeTarget {
	var out []probeTarget
	seen := map[string]bool{d.NodeID(): true}
	for _, m := range d.members.all() {
		if !seen[m.Tags.ID] && m.Status != gossip.Left && !d.wasRemoved(m.Tags.ID) {
			out = append(out, probeTarget{id: m.Tags.ID, name: m.Tags.Name, rpc: m.Tags.PeerAddr, gossip: m.Addr,
				api: m.Tags.HTTPAddr, inGossip: true})
		}
		seen[m.Tags.ID] = true
	}
	if len(seen) == 1 {
		for _, t := range d.rememberedServers() {
			out, seen[t.id] = append(out, t), true
		}
	}
	if d.server != nil {
		for n := range d.server.Store().Snapshot().Nodes() {
			if !seen[n.ID] && n.Status != state.NodeStatusDown {
				out = append(out, probeTarget{id: n.ID, name: n.Name, rpc: n.PeerAddr, api: n.HTTPAddr})
			}
		}
	}
	return out
}

// wasRemoved reports whether this server knows that a node was removed. Gossip lists a removed node until it is
// detected as dead, and below feature level 4 for a day.
func (d doctor) wasRemoved(id string) bool {
	return d.server != nil && d.server.Store().Snapshot().WasRemoved(id)
}

// rememberedServers returns the other servers that are stored with the node's keys. If the node has a network table,
// servers that are missing from it are omitted.
func (d doctor) rememberedServers() (out []probeTarget) {
	m, table := d.peerTLS.keys(), d.NetTable()
	if m == nil || len(m.Peers) != len(m.Servers) {
		return nil
	}
	for i, rpc := range m.Peers {
		t := probeTarget{name: hostOf(rpc), rpc: rpc, gossip: m.Servers[i]}
		if table != nil {
			at := slices.IndexFunc(table.Nodes, func(n state.NetNode) bool { return n.HostIP.String() == hostOf(rpc) })
			if at < 0 {
				continue
			}
			t.id, t.name = table.Nodes[at].ID, table.Nodes[at].Name
		}
		if rpc != d.addrs.peer && t.id != d.NodeID() {
			out = append(out, t)
		}
	}
	return out
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

// podPort returns the UDP port to which this node sends packets for a member's allocations, if it sends any.
func (d doctor) podPort(id string) (purpose string, addr netip.AddrPort, ok bool) {
	table := d.NetTable()
	if table == nil || d.cfg.Network.Transport == config.TransportRouted || d.opts.Drivers != nil {
		return "", addr, false
	}
	self := slices.IndexFunc(table.Nodes, func(n state.NetNode) bool { return n.ID == d.NodeID() })
	other := slices.IndexFunc(table.Nodes, func(n state.NetNode) bool { return n.ID == id })
	if self < 0 || other < 0 {
		return "", addr, false
	}
	host := table.Nodes[other].HostIP
	if table.Nodes[self].Key != "" && table.Nodes[other].Key != "" {
		return api.PurposeWireGuard, netip.AddrPortFrom(host, state.EncryptedOverlayPort), true
	}
	return api.PurposeOverlay, netip.AddrPortFrom(host, state.OverlayPort), true
}
