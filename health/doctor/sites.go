package doctor

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/health/preflight"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/site"
)

// self describes this agent as the other members see it.
func (d *Doctor) self() probeTarget {
	return probeTarget{
		id: d.NodeID, name: d.Config.Name, rpc: d.Addrs.RPC, local: d.Addrs.LocalRPC, gossip: d.Addrs.Gossip,
		api: d.Addrs.API, at: site.Location{Site: d.Config.Site, PublicAddress: d.Config.PublicAddress},
	}
}

// unlistedNodes returns the nodes of a cluster with sites that a worker knows only from its network table. The table
// has no ports, so this assumes the worker's own.
func (d *Doctor) unlistedNodes(listed map[string]bool) (out []probeTarget) {
	table := d.NetTable()
	if table == nil || table.Self == 0 {
		return nil
	}

	for _, n := range table.Nodes {
		if listed[n.ID] || table.Impaired[n.Number] == state.ImpairedDown {
			continue
		}

		host, at := n.HostIP.String(), site.Location{Site: n.Site}
		if n.Public.IsValid() && n.Site != d.Config.Site {
			host, at.PublicAddress = n.Public.String(), n.Public.String()
		}
		out = append(out, probeTarget{
			id: n.ID, name: n.Name, rpc: withHost(d.Addrs.RPC, host), gossip: withHost(d.Addrs.Gossip, host), at: at,
		})
	}
	return out
}

// hasRelocated reports whether a member is the dead entry that a node has left in its former pool.
func (d *Doctor) hasRelocated(m gossip.Member) bool {
	table := d.NetTable()
	if table == nil || m.Status == gossip.Alive {
		return false
	}

	public, _ := netip.ParseAddr(m.PublicAddress) // the zero address if there is none
	return slices.ContainsFunc(table.Nodes, func(n state.NetNode) bool {
		return n.ID == m.ID && (n.Site != m.Site || n.Public != public)
	})
}

// withHost replaces the host of an address. An unknown address stays unknown.
func withHost(addr, host string) string {
	_, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// localRPC returns the member's RPC address within its site.
func (t probeTarget) localRPC() string {
	if addr, ok := site.ParseAddress(t.rpc); ok {
		return addr.Local.String()
	}
	if t.at.Public() && t.local != "" {
		return t.local
	}
	return t.rpc
}

func (t probeTarget) probeOf(to probeTarget, addr, protocol, purpose string) api.PortProbe {
	return api.PortProbe{From: t.name, FromID: t.id, To: to.name, ToID: to.id, Addr: addr, Protocol: protocol,
		Purpose: purpose, Status: api.FindingSkipped}
}

// portsOf returns a probe for each port of another member that t must reach, starting with RPC. It never uses a private
// address of another site, where it may belong to an unrelated machine.
func (t probeTarget) portsOf(to probeTarget, pods podPort) []api.PortProbe {
	path, rpc, gossip := t.at.PathTo(to.at), to.localRPC(), to.gossip
	switch {
	case path == site.Callback:
		return nil
	case path == site.Public:
		public := to.at.PublicAddress
		rpc, gossip, pods.addr = withHost(to.rpc, public), withHost(gossip, public), withHost(pods.addr, public)
	case to.at.Public():
		gossip = withHost(gossip, hostOf(rpc))
	}

	probes := []api.PortProbe{
		t.probeOf(to, rpc, "tcp", api.PurposeRPC), t.probeOf(to, gossip, "tcp", api.PurposeGossip),
	}
	if path == site.Local {
		probes = append(probes, t.probeOf(to, to.api, "tcp", api.PurposeAPI))
	}
	probes = append(probes, t.probeOf(to, gossip, "udp", api.PurposeGossip))

	tunneled := path == site.Local && pods.purpose != ""
	if tunneled || pods.purpose == api.PurposeWireGuard {
		probes = append(probes, t.probeOf(to, pods.addr, "udp", pods.purpose))
	}
	return probes
}

// probeCallback tests whether an outbound-only member of another site connects to this server on request.
func (d *Doctor) probeCallback(ctx context.Context, t probeTarget) ([]api.PortProbe, api.Finding) {
	p := d.self().probeOf(t, d.Addrs.RPC, "tcp", api.PurposeRPC).With(api.FindingOK, "")
	clock, err := d.compareClock(ctx, t)
	if err != nil {
		clock = api.Finding{Check: preflight.NameSkew, Status: api.FindingSkipped, Message: errNoRPC.Error()}
		p = p.With(api.FindingSkipped, preflight.DetailOutOfTime)
	}
	if err != nil && ctx.Err() == nil {
		p = p.With(api.FindingFailed, "the outbound-only node in site "+site.Name(t.at.Site)+" does not connect")
		p.Cause = cause.NoCallback
	}

	clock.Node = t.name
	return []api.PortProbe{p}, clock
}
