package netsync

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/state"
)

// Routable returns a table with only the endpoints to which this machine may connect. Without the pod network,
// connections to its addresses would leave unencrypted, by the default route or into an overlapping network. p is nil
// on a simulated node, and t may be nil.
func (p *Pods) Routable(t *state.NetTable) *state.NetTable {
	if p == nil {
		return t
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	return p.routable(t)
}

// routable implements Routable. The caller must hold p.mu.
func (p *Pods) routable(t *state.NetTable) *state.NetTable {
	if t == nil || p.reachesPods(t) {
		return t
	}
	return withoutPodEndpoints(t)
}

// reachesPods reports whether packets for pods take a path that the cluster allows. The caller must hold p.mu.
func (p *Pods) reachesPods(t *state.NetTable) bool {
	switch {
	case p.net != nil:
		return true
	case p.overlaps:
		return false
	case !p.cfg.Routed:
		return hasRejectRoute(t.Range)
	}

	self := t.Node(p.subnet.Node)
	mustEncrypt := t.Settings.Encryption == state.EncryptionRequired || self != nil && self.Key != ""
	return !mustEncrypt
}

// hasRejectRoute reports whether an earlier or another agent has set up the pod network on this machine. Its route to
// lo catches the packets for which there is no tunnel.
func hasRejectRoute(pods netip.Prefix) bool {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return false
	}

	routes, _ := netlink.RouteList(lo, netlink.FAMILY_V4) // a partial list errs on the safe side
	return slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Dst.String() == pods.String() })
}

// withoutPodEndpoints returns a copy of t without the endpoints that are reached through the pod network.
func withoutPodEndpoints(t *state.NetTable) *state.NetTable {
	needsPodNetwork := func(e state.Endpoint) bool { return e.Slot > 0 || t.Remote(e.Node) }

	rest := *t
	rest.Services = slices.Clone(t.Services)
	for i, s := range t.Services {
		if slices.ContainsFunc(s.Endpoints, needsPodNetwork) {
			rest.Services[i].Endpoints = slices.DeleteFunc(slices.Clone(s.Endpoints), needsPodNetwork)
			rest.Services[i].OnDemand = false // it is awake, so holding requests would not help
		}
	}
	return &rest
}
