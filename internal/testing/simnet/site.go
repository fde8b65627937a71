package simnet

import (
	"net/netip"
)

// The default peer and gossip ports of an agent.
const peerPort, gossipPort = 4647, 4648

// Place puts a host behind the router of a site. Hosts of other sites then reach its agent's peer and gossip ports only
// at the public address, which may be "". The router does not support hairpinning. Other ports stay reachable, in place
// of the tunnels of the pod network.
func (n *Net) Place(h *Host, site, public string) {
	n.change(func() {
		h.site = site
		h.public, _ = netip.ParseAddr(public) // the zero address matches no packet
	})
}

// destination returns the host that receives what from sends to an address, or nil. Callers hold n.mu.
func (n *Net) destination(from *Host, addr netip.AddrPort) *Host {
	if to := n.hosts[addr.Addr()]; to != nil {
		filtered := addr.Port() == peerPort || addr.Port() == gossipPort
		if filtered && to.site != from.site && to.public != to.ip {
			return nil
		}
		return to
	}

	for _, to := range n.hosts {
		if to.public == addr.Addr() && to.site != from.site {
			return to
		}
	}
	return nil
}
