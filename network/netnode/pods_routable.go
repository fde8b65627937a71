package netnode

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/network"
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

// Unroutable returns the whole table with its field Unroutable set if templates must omit pod addresses.
// Otherwise it returns nil. It takes no lock, because the runner calls it. p may be nil.
func (p *Pods) Unroutable() *state.NetTable {
	if p == nil {
		return nil
	}
	return p.unroutable.Load()
}

// markTable updates the result of Unroutable. Tasks restart when their templates change, so it does not mark a node
// that waits for its subnet or has blocked the range. The caller must hold p.mu.
func (p *Pods) markTable() {
	var marked *state.NetTable
	exempt := p.blocked || p.supported && p.subnet.Node == 0
	if p.table != nil && !exempt && !p.reachesPods(p.table) {
		marked = new(*p.table)
		marked.Unroutable = true
	}

	if old := p.unroutable.Swap(marked); (old == nil) != (marked == nil) {
		p.runner.ServicesChanged()
	}
}

// blockRange keeps all programs on the machine from sending pod traffic by the default route. With the routed
// transport, the range is the underlying network's. The caller must hold p.mu.
func (p *Pods) blockRange() (err error) {
	var pods netip.Prefix
	if !p.cfg.Routed {
		pods = p.subnet.Range
	}
	p.blocked, err = network.Block(pods)
	return err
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
	needsPodNetwork := func(e state.Endpoint) bool { return e.Slot > 0 || t.Tunnels(e.Node) }

	rest := *t
	rest.Unroutable = true
	rest.Services = slices.Clone(t.Services)
	for i, s := range t.Services {
		if slices.ContainsFunc(s.Endpoints, needsPodNetwork) {
			rest.Services[i].Endpoints = slices.DeleteFunc(slices.Clone(s.Endpoints), needsPodNetwork)
			rest.Services[i].OnDemand = false // it is awake, so holding requests would not help
		}
	}
	return &rest
}
