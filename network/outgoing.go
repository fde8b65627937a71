package network

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// limitOutgoing restricts where local pods connect to: those on internal networks to their neighbors, and those of a
// passive cluster to the cluster.
func (d *desiredState) limitOutgoing(n projectNetworks, table *state.NetTable) {
	var nodes []netip.Addr
	noOutbound := table.Isolation != nil && table.Isolation.NoOutbound
	for _, node := range table.Nodes {
		if noOutbound && node.HostIP.Is4() && !table.Remote(node.Number) {
			nodes = append(nodes, node.HostIP)
		}
	}

	for _, p := range n.local {
		switch {
		case table.Isolation.IsInternal(p.group):
			d.limit(p.addr, n.neighbors(p.group))
		case noOutbound:
			d.limit(p.addr, nodes)
			d.add(setReachable, p.addr, p.addr)
		}
	}
}

// limit lets a pod open connections only to itself, to the node's DNS server and to the given addresses.
func (d *desiredState) limit(pod netip.Addr, reachable []netip.Addr) {
	d.add(setLimited, pod)
	for _, to := range reachable {
		if to != pod { // that pair has another meaning
			d.add(setReachable, pod, to)
		}
	}
}

// outgoingChains returns the chains that reject the new connections of limited pods. They follow DNAT, so they see the
// pod behind a service.
func (c Config) outgoingChains() []chainSpec {
	tcp, udp := nft.Protocol(unix.IPPROTO_TCP), nft.Protocol(unix.IPPROTO_UDP)
	reachesCluster := nft.Known(setReachable, nft.Source, nft.Source)
	rules := func(allowed ...nft.Rule) []nft.Rule {
		all := []nft.Rule{nft.Join(nft.Unknown(setLimited, nft.Source), nft.Return), nft.Join(nft.Begun, nft.Return)}
		for _, match := range allowed {
			all = append(all, nft.Join(match, nft.Return))
		}
		return append(all, nft.Join(tcp, nft.Reset), nft.Unreachable)
	}

	return []chainSpec{
		{nft.Chain{Name: "limit-pods", Kind: "filter", Hook: unix.NF_INET_FORWARD, Priority: -170}, rules(
			nft.Known(setPods, nft.Source, nft.Destination),
			nft.Known(setReachable, nft.Source, nft.Destination),
			nft.Join(reachesCluster, nft.In(nft.Destination, c.Range)),
		)},
		{nft.Chain{Name: "limit-node", Kind: "filter", Hook: unix.NF_INET_LOCAL_IN, Priority: -170}, rules(
			reachesCluster, nft.Join(udp, nft.To(dnsPort)), nft.Join(tcp, nft.To(dnsPort)),
		)},
	}
}
