package doctor

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// probeTarget is another member. Unknown addresses are "".
type probeTarget struct {
	id, name         string
	rpc, gossip, api string
	inGossip         bool // the member is known to gossip

	at    site.Location
	local string // the RPC address of a public member within its site
}

// probeTargets lists the other members. It does not rely on gossip alone, which misses nodes whose gossip port is
// blocked.
func (d *Doctor) probeTargets() []probeTarget {
	var out []probeTarget
	seen := map[string]bool{d.NodeID: true}
	for _, m := range slices.DeleteFunc(d.Members(), d.hasRelocated) {
		if !seen[m.Tags.ID] && m.Status != gossip.Left && !d.wasRemoved(m.Tags.ID) {
			out = append(out, probeTarget{id: m.Tags.ID, name: m.Tags.Name, rpc: m.Tags.PeerAddr, gossip: m.Addr,
				api: m.Tags.HTTPAddr, inGossip: true, local: m.Tags.LocalAddr,
				at: site.Location{Site: m.Tags.Site, PublicAddress: m.Tags.PublicAddress}})
		}
		seen[m.Tags.ID] = true
	}
	if len(seen) == 1 {
		for _, t := range d.rememberedServers() {
			out, seen[t.id] = append(out, t), true
		}
	}
	if d.Snapshot != nil {
		for n := range d.Snapshot().Nodes() {
			if !seen[n.ID] && n.Status != state.NodeStatusDown {
				out = append(out, probeTarget{id: n.ID, name: n.Name, rpc: n.PeerAddr, api: n.HTTPAddr,
					local: withHost(n.PeerAddr, n.HostIP), at: n.Location()})
			}
		}
		return out
	}

	out = append(out, d.unlistedNodes(seen)...)

	// Only servers test callbacks.
	return slices.DeleteFunc(out, func(t probeTarget) bool { return d.self().at.PathTo(t.at) == site.Callback })
}

// wasRemoved reports whether this server knows that a node was removed. Gossip lists a removed node until it is
// detected as dead.
func (d *Doctor) wasRemoved(id string) bool {
	return d.Snapshot != nil && d.Snapshot().WasRemoved(id)
}

// rememberedServers returns the other servers that are stored with the node's keys. If the node has a network table,
// servers that are missing from it are omitted.
func (d *Doctor) rememberedServers() (out []probeTarget) {
	m, table := d.Keys(), d.NetTable()
	if m == nil || len(m.Peers) != len(m.Servers) {
		return nil
	}
	for i, rpc := range m.Peers {
		t := probeTarget{name: hostOf(rpc), rpc: rpc, gossip: m.Servers[i]}
		if !d.self().at.IsZero() {
			t.at.PublicAddress = hostOf(rpc) // without a table, its site is unknown
		}
		if table != nil {
			at := slices.IndexFunc(table.Nodes, func(n state.NetNode) bool {
				return cmp.Or(n.Public, n.HostIP).String() == hostOf(rpc)
			})
			if at < 0 {
				continue
			}
			n := table.Nodes[at]
			t.id, t.name = n.ID, n.Name
			t.at, t.local = site.Location{Site: n.Site}, withHost(rpc, n.HostIP.String())
			if n.Public.IsValid() {
				t.at.PublicAddress = n.Public.String()
			}
		}
		if rpc != d.Addrs.RPC && t.id != d.NodeID {
			out = append(out, t)
		}
	}
	return out
}

// podPort is a UDP port that receives packets for a member's allocations. The zero value means that there is none.
type podPort struct{ purpose, addr string }

// podPort returns the port to which one member sends packets for another's allocations, at its address within its site.
func (d *Doctor) podPort(fromID, toID string) podPort {
	table := d.NetTable()
	if table == nil || d.Config.Network.Transport == config.TransportRouted || d.SimulatedMachine {
		return podPort{}
	}

	from := slices.IndexFunc(table.Nodes, func(n state.NetNode) bool { return n.ID == fromID })
	to := slices.IndexFunc(table.Nodes, func(n state.NetNode) bool { return n.ID == toID })
	if from < 0 || to < 0 {
		return podPort{}
	}

	host := table.Nodes[to].HostIP
	if table.Nodes[from].Key != "" && table.Nodes[to].Key != "" {
		return podPort{api.PurposeWireGuard, netip.AddrPortFrom(host, state.EncryptedOverlayPort).String()}
	}
	return podPort{api.PurposeOverlay, netip.AddrPortFrom(host, state.OverlayPort).String()}
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}
