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
	what   string // a noun: "link drover0"
	vital  bool   // no pod is reachable until it is repaired
	slot   int    // of the only pod that is unreachable until then; 0 if there is none
	repair func(context.Context) error
}

// drifts compares the kernel's state with the desired state. The result is in the order of repair. n.mu is held.
func (n *Network) drifts(o *observed) []drift {
	all := append(n.hostDrifts(o), n.tunnelDrifts(o)...)
	if !n.routesIntact(o) {
		all = append(all, drift{what: "routes", repair: func(context.Context) error {
			n.ways = nil
			return errors.Join(n.refuseOthers(), n.reach())
		}})
	}
	for _, p := range n.local() {
		if repair := n.podRepair(o, p); repair != nil {
			all = append(all, drift{what: "link " + n.cfg.podLink(p.Slot), slot: p.Slot, repair: repair})
		}
	}
	return all
}

// hostDrifts checks the settings of the machine that the pod network needs.
func (n *Network) hostDrifts(o *observed) (all []drift) {
	if !o.links["lo"].up {
		all = append(all, drift{what: "link lo", repair: func(context.Context) error { return up(n.host, "lo") }})
	}
	var off []string
	for name, l := range o.links {
		if !l.forwarding && (l.index == o.uplink || name == overlayLink || n.sealed != nil && name == n.sealed.name) {
			off = append(off, name)
		}
	}
	if len(off) > 0 {
		all = append(all, drift{what: "IP forwarding", vital: true, repair: func(context.Context) error {
			err := forward()
			for _, name := range off {
				err = errors.Join(err, turnOn("conf/"+name+"/forwarding"))
			}
			return err
		}})
	}
	return all
}

// tunnelDrifts checks the links to other nodes.
func (n *Network) tunnelDrifts(o *observed) (all []drift) {
	usable := func(name string, index int) bool { return o.links[name].up && o.links[name].index == index }
	if s := n.sealed; s != nil && (!usable(s.name, s.link) || !s.configured()) {
		all = append(all, drift{what: "link " + s.name, vital: true, repair: n.reopenSealed})
	}
	if !n.cfg.Routed && !usable(overlayLink, n.overlay) {
		all = append(all, drift{what: "link " + overlayLink, vital: true, repair: func(context.Context) error {
			n.ways = nil
			return n.reach()
		}})
	}
	return all
}

// configured reports whether the WireGuard link still has its key, its port and its peers.
func (s *sealed) configured() bool {
	d, err := s.client.Device(s.name)
	if err != nil || d.PublicKey != s.key || d.ListenPort != sealedPort {
		return false
	}
	found := 0
	for _, p := range d.Peers {
		if len(p.AllowedIPs) == 1 && s.peers[addrOf(p.AllowedIPs[0].IP.To4())].key == p.PublicKey.String() {
			found++
		}
	}
	return found == len(s.peers)
}

// routesIntact reports whether the routes to the range and to other nodes are as they were written.
func (n *Network) routesIntact(o *observed) bool {
	for _, p := range n.cfg.ends() {
		if o.routes[p].link != o.links["lo"].index {
			return false
		}
	}
	for pods, w := range n.ways {
		want := routeState{n.overlay, w.host}
		if w.sealed {
			want = routeState{link: n.sealed.link}
		}
		if o.routes[netip.PrefixFrom(pods, 32-state.PodBits)] != want {
			return false
		}
	}
	return true
}

// podRepair returns what repairs the node's end of a pod's link, or nil if it is intact. The inside of the namespace
// belongs to the tasks, and is only set up again with a new link.
func (n *Network) podRepair(o *observed, p Pod) func(context.Context) error {
	name, addr := n.cfg.podLink(p.Slot), n.cfg.podAddr(p.Slot)
	l, found := o.links[name]
	switch {
	case !found && !pinned(n.Netns(p.AllocID)):
		return nil // the allocation has not started since the machine booted, or has stopped
	case !found:
		return func(ctx context.Context) error { return n.makePod(ctx, p) }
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
