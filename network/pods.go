package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// linkWithin is how long a new link may take to send. It takes a millisecond, or seconds on a starved machine.
const linkWithin = 30 * time.Second

// A pod's eth0 has its address alone, as a /32. All else is behind gateway, an address that no machine has: the link's
// other end, on the node, answers for it.
var (
	gateway    = netip.MustParseAddr("169.254.1.1")
	gatewayMAC = net.HardwareAddr{0x0a, 0x58, 0, 0, 0, 1}
)

// podLink is the name of the node's end of a pod's link.
func (c Config) podLink(slot int) string { return fmt.Sprintf("dr%d-%d", c.Number, slot) }

var podLinkName = regexp.MustCompile(`^dr\d+-\d+$`)

func (c Config) podAddr(slot int) netip.Addr { return state.PodAddr(c.Range, c.Number, slot) }

// makePod makes what is missing of a pod's namespace, link, address and routes.
func (n *Network) makePod(ctx context.Context, p Pod) error {
	there, err := enter(n.Netns(p.AllocID))
	if err != nil {
		return err
	}
	defer there.leave()
	inside := there.Handle
	outer, inner, err := n.podLinks(p, there.ns, inside)
	if err != nil {
		return fmt.Errorf("link %s: %w", n.cfg.podLink(p.Slot), err)
	}
	addr := n.cfg.podAddr(p.Slot)
	for _, step := range []func() error{
		func() error { return up(inside, "lo") },
		func() error { return inside.LinkSetUp(inner) },
		func() error { return inside.AddrReplace(inner, &netlink.Addr{IPNet: host(addr)}) },
		func() error { return inside.NeighSet(neighbour(inner, gateway, gatewayMAC)) },
		func() error {
			return inside.RouteReplace(&netlink.Route{LinkIndex: inner.Attrs().Index, Dst: host(gateway),
				Scope: netlink.SCOPE_LINK})
		},
		func() error {
			return inside.RouteReplace(&netlink.Route{LinkIndex: inner.Attrs().Index, Gw: gateway.AsSlice()})
		},
		func() error { return n.connectHost(outer, addr) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("set up %s: %w", addr, err)
		}
	}
	if err := n.leadInside(p, there.ns); err != nil {
		return fmt.Errorf("lead the localhost of %s to services: %w", addr, err)
	}
	return errors.Join(carries(ctx, n.host, outer), carries(ctx, inside, inner))
}

// connectHost sets up the node's end of a pod's link.
func (n *Network) connectHost(outer netlink.Link, addr netip.Addr) error {
	conf := "conf/" + outer.Attrs().Name
	return errors.Join(
		n.host.LinkSetUp(outer),
		n.host.NeighSet(neighbour(outer, addr, podMAC(addr))),
		turnOn(conf+"/forwarding"),
		// The node's loopback has the pod's published ports; the rules keep the pod itself out of there.
		turnOn(conf+"/route_localnet"),
		n.host.RouteReplace(&netlink.Route{LinkIndex: outer.Attrs().Index, Dst: host(addr), Scope: netlink.SCOPE_LINK}),
	)
}

// resizePod gives the link of a running pod the current MTU.
func (n *Network) resizePod(p Pod) error {
	mtu := n.cfg.podMTU()
	outer, err := n.host.LinkByName(n.cfg.podLink(p.Slot))
	if errors.As(err, new(netlink.LinkNotFoundError)) || !pinned(n.Netns(p.AllocID)) {
		return nil
	}
	if err != nil || outer.Attrs().MTU == mtu {
		return err
	}
	there, err := enter(n.Netns(p.AllocID))
	if err != nil {
		return err
	}
	defer there.leave()
	inner, err := there.LinkByName("eth0")
	if err != nil {
		return err
	}
	if err := there.LinkSetMTU(inner, mtu); err != nil {
		return err
	}
	return n.host.LinkSetMTU(outer, mtu) // last, because it tells the next agent that the pod is done
}

// carries waits until a link sends. The kernel turns it on a moment after its other end, and drops packets till then:
// a pod's first connection would take a second.
func carries(ctx context.Context, h *netlink.Handle, l netlink.Link) error {
	wait, cancel := context.WithTimeout(ctx, linkWithin)
	defer cancel()
	for {
		now, err := h.LinkByIndex(l.Attrs().Index)
		if err != nil || now.Attrs().OperState == netlink.OperUp {
			return err
		}
		if err := pause.For(wait, time.Millisecond); err != nil {
			return fmt.Errorf("link %s is still %s: %w", l.Attrs().Name, now.Attrs().OperState, err)
		}
	}
}

// podLinks finds or makes both ends of a pod's link.
func (n *Network) podLinks(p Pod, ns netns.NsHandle, inside *netlink.Handle) (outer, inner netlink.Link, err error) {
	name := n.cfg.podLink(p.Slot)
	var missing netlink.LinkNotFoundError
	outer, err = n.host.LinkByName(name)
	if err == nil {
		inner, err = inside.LinkByName("eth0")
		if err == nil && inner.Attrs().ParentIndex == outer.Attrs().Index {
			return outer, inner, nil
		}
		if err := n.host.LinkDel(outer); err != nil { // of an allocation that had the slot before
			return nil, nil, err
		}
	} else if !errors.As(err, &missing) {
		return nil, nil, err
	}
	err = n.host.LinkAdd(&netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: name, MTU: n.cfg.podMTU(), HardwareAddr: gatewayMAC, Flags: net.FlagUp},
		PeerName:  "eth0", PeerHardwareAddr: podMAC(n.cfg.podAddr(p.Slot)), PeerNamespace: netlink.NsFd(int(ns)),
		PeerMTU: uint32(n.cfg.podMTU()),
	})
	if err != nil {
		return nil, nil, err
	}
	if outer, err = n.host.LinkByName(name); err != nil {
		return nil, nil, err
	}
	inner, err = inside.LinkByName("eth0")
	return outer, inner, err
}

func up(h *netlink.Handle, name string) error {
	l, err := h.LinkByName(name)
	if err != nil {
		return err
	}
	return h.LinkSetUp(l)
}

// host is the network of one address.
func host(a netip.Addr) *net.IPNet {
	return &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
}

func podMAC(a netip.Addr) net.HardwareAddr {
	return append(net.HardwareAddr{0x0a, 0x58}, a.AsSlice()...)
}

func neighbour(l netlink.Link, a netip.Addr, mac net.HardwareAddr) *netlink.Neigh {
	return &netlink.Neigh{LinkIndex: l.Attrs().Index, State: netlink.NUD_PERMANENT, IP: a.AsSlice(), HardwareAddr: mac}
}
