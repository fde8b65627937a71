package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/state"
)

// drift is one difference between the kernel's state and the desired state.
type drift struct {
	object   string // a noun phrase, such as "link drover0"
	critical bool   // no pod is reachable until it is repaired
	slot     int    // the only pod that is unreachable until then; 0 if there is none
	repair   func(context.Context) error
}

// drifts compares the kernel's state with the desired state, and returns the differences in the order in which they
// must be repaired. n.mu must be held.
func (n *Network) drifts(o *observed) []drift {
	all := append(n.hostDrifts(o), n.tunnelDrifts(o)...)
	if !n.routesIntact(o) {
		all = append(all, drift{object: "routes", repair: func(context.Context) error {
			n.peerRoutes = nil
			return errors.Join(n.addRejectRoutes(), n.syncPeerRoutes())
		}})
	}
	for _, p := range n.localPods() {
		if repair := n.podRepair(o, p); repair != nil {
			all = append(all, drift{object: "link " + n.cfg.podLink(p.Slot), slot: p.Slot, repair: repair})
		}
	}
	return all
}

// hostDrifts checks the machine settings that the pod network requires.
func (n *Network) hostDrifts(o *observed) (all []drift) {
	if !o.links["lo"].up {
		all = append(all, drift{object: "link lo", repair: func(context.Context) error {
			return setLinkUp(n.host, "lo")
		}})
	}
	var off []string
	for name, l := range o.links {
		if !l.forwarding && (l.index == o.uplink || name == overlayLink || n.wg != nil && name == n.wg.name) {
			off = append(off, name)
		}
	}
	if len(off) > 0 {
		all = append(all, drift{object: "IP forwarding", critical: true, repair: func(context.Context) error {
			err := n.cfg.startForwarding()
			for _, name := range off {
				err = errors.Join(err, enableSysctl("conf/"+name+"/forwarding"))
			}
			return err
		}})
	}
	return all
}

// tunnelDrifts checks the links to other nodes.
func (n *Network) tunnelDrifts(o *observed) (all []drift) {
	usable := func(name string, index int) bool { return o.links[name].up && o.links[name].index == index }
	if wg := n.wg; wg != nil && (!usable(wg.name, wg.link) || !wg.configured()) {
		all = append(all, drift{object: "link " + wg.name, critical: true, repair: n.reopenWireguard})
	}
	if !n.cfg.Routed && !usable(overlayLink, n.overlay) {
		all = append(all, drift{object: "link " + overlayLink, critical: true, repair: func(context.Context) error {
			n.peerRoutes = nil
			return n.syncPeerRoutes()
		}})
	}
	return all
}

// configured reports whether the WireGuard link still has its key, its port and its peers.
func (wg *wireguard) configured() bool {
	d, err := wg.client.Device(wg.name)
	if err != nil || d.PublicKey != wg.key || d.ListenPort != wireguardPort {
		return false
	}

	found := peersOf(d)
	for key, p := range wg.peers {
		if !p.sameSettings(found[key]) {
			return false
		}
	}
	return true
}

// routesIntact reports whether the reject routes and the routes to other nodes are unchanged.
func (n *Network) routesIntact(o *observed) bool {
	for _, p := range n.cfg.rejectPrefixes() {
		if o.routes[p].link != o.links["lo"].index {
			return false
		}
	}
	for pods, route := range n.peerRoutes {
		want := routeState{n.overlay, route.host}
		if route.encrypted {
			want = routeState{link: n.wg.link}
		}
		if o.routes[netip.PrefixFrom(pods, 32-state.PodBits)] != want {
			return false
		}
	}
	return true
}

// podRepair returns a function that repairs the host end of a pod's link, or nil if the link is intact. The inside of
// the namespace belongs to the tasks, and is only set up again along with a new link.
func (n *Network) podRepair(o *observed, p Pod) func(context.Context) error {
	name, addr := n.cfg.podLink(p.Slot), n.cfg.podAddr(p.Slot)
	l, found := o.links[name]
	switch {
	case !found && !pinned(n.Netns(p.AllocID)):
		return nil // the allocation has not started since the machine booted, or has stopped
	case !found:
		return func(ctx context.Context) error { return n.ensurePod(ctx, p) }
	case l == linkState{index: l.index, up: true, gatewayMAC: true, forwarding: true, routeLocal: true} &&
		o.neighbors[neighborKey{l.index, addr}] && o.routes[netip.PrefixFrom(addr, 32)].link == l.index:
		return nil
	}
	return func(context.Context) error {
		outer := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Index: l.index, Name: name}}
		err := errors.Join(n.host.LinkSetNoMaster(outer), n.host.LinkSetHardwareAddr(outer, gatewayMAC))
		if err != nil {
			return fmt.Errorf("reset the link: %w", err)
		}
		return n.connectHost(outer, addr)
	}
}
