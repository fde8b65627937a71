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

// linkUpTimeout is how long a new link may take to become operational. That usually takes a millisecond, but can take
// seconds on an overloaded machine.
const linkUpTimeout = 30 * time.Second

// A pod's eth0 has a /32 address. All other addresses are routed through gateway, which no machine has: a permanent
// neighbor entry maps it to the host end of the link.
var (
	gateway    = netip.MustParseAddr("169.254.1.1")
	gatewayMAC = net.HardwareAddr{0x0a, 0x58, 0, 0, 0, 1}
)

// podLink returns the name of the host end of a pod's link.
func (c Config) podLink(slot int) string { return fmt.Sprintf("%s%d", c.podLinkPrefix(), slot) }

func (c Config) podLinkPrefix() string { return fmt.Sprintf("dr%d-", c.Number) }

var podLinkName = regexp.MustCompile(`^dr\d+-\d+$`)

func (c Config) podAddr(slot int) netip.Addr { return state.PodAddr(c.Range, c.Number, slot) }

// ensurePod creates the missing parts of a pod's namespace, link, address and routes.
func (n *Network) ensurePod(ctx context.Context, p Pod) error {
	podNS, err := openNamespace(n.Netns(p.AllocID))
	if err != nil {
		return err
	}
	defer podNS.close()
	inside := podNS.Handle
	outer, inner, err := n.ensureVeth(p, podNS.ns, inside)
	if err != nil {
		return fmt.Errorf("link %s: %w", n.cfg.podLink(p.Slot), err)
	}
	addr := n.cfg.podAddr(p.Slot)
	for _, step := range []func() error{
		func() error { return setLinkUp(inside, "lo") },
		func() error { return inside.LinkSetUp(inner) },
		func() error { return inside.AddrReplace(inner, &netlink.Addr{IPNet: singleIPNet(addr)}) },
		func() error { return inside.NeighSet(permanentNeighbor(inner, gateway, gatewayMAC)) },
		func() error {
			return inside.RouteReplace(&netlink.Route{LinkIndex: inner.Attrs().Index, Dst: singleIPNet(gateway),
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
	if err := n.writeUpstreamRules(p, podNS.ns); err != nil {
		return fmt.Errorf("forward the localhost ports of %s to its upstreams: %w", addr, err)
	}
	if len(p.Loopback) > 0 {
		n.forwardToLoopback(p)
	}
	return errors.Join(waitLinkUp(ctx, n.host, outer), waitLinkUp(ctx, inside, inner))
}

// connectHost sets up the host end of a pod's link.
func (n *Network) connectHost(outer netlink.Link, addr netip.Addr) error {
	conf := "conf/" + outer.Attrs().Name
	return errors.Join(
		n.host.LinkSetUp(outer),
		n.host.NeighSet(permanentNeighbor(outer, addr, podMAC(addr))),
		enableSysctl(conf+"/forwarding"),
		// Published ports also work on the node's loopback. The rules keep the pod itself from reaching it.
		enableSysctl(conf+"/route_localnet"),
		n.host.RouteReplace(&netlink.Route{LinkIndex: outer.Attrs().Index, Dst: singleIPNet(addr),
			Scope: netlink.SCOPE_LINK}),
	)
}

// resizePod sets the link of a running pod to the current MTU.
func (n *Network) resizePod(p Pod) error {
	mtu := n.cfg.podMTU()
	outer, err := n.host.LinkByName(n.cfg.podLink(p.Slot))
	if errors.As(err, new(netlink.LinkNotFoundError)) || !pinned(n.Netns(p.AllocID)) {
		return nil
	}
	if err != nil || outer.Attrs().MTU == mtu {
		return err
	}
	podNS, err := openNamespace(n.Netns(p.AllocID))
	if err != nil {
		return err
	}
	defer podNS.close()
	inner, err := podNS.LinkByName("eth0")
	if err != nil {
		return err
	}
	if err := podNS.LinkSetMTU(inner, mtu); err != nil {
		return err
	}
	return n.host.LinkSetMTU(outer, mtu) // last, because the next agent checks only this end
}

// waitLinkUp waits until a link is operational. The kernel activates it shortly after its peer and drops packets until
// then, which would delay a pod's first connection by a second.
func waitLinkUp(ctx context.Context, h *netlink.Handle, l netlink.Link) error {
	wait, cancel := context.WithTimeout(ctx, linkUpTimeout)
	defer cancel()
	for {
		current, err := h.LinkByIndex(l.Attrs().Index)
		if err != nil || current.Attrs().OperState == netlink.OperUp {
			return err
		}
		if err := pause.For(wait, time.Millisecond); err != nil {
			return fmt.Errorf("link %s is still %s: %w", l.Attrs().Name, current.Attrs().OperState, err)
		}
	}
}

// ensureVeth returns both ends of a pod's link, and creates the link if necessary.
func (n *Network) ensureVeth(p Pod, ns netns.NsHandle, inside *netlink.Handle) (outer, inner netlink.Link, err error) {
	name := n.cfg.podLink(p.Slot)
	var missing netlink.LinkNotFoundError
	outer, err = n.host.LinkByName(name)
	if err == nil {
		inner, err = inside.LinkByName("eth0")
		if err == nil && inner.Attrs().ParentIndex == outer.Attrs().Index {
			return outer, inner, nil
		}
		if err := n.host.LinkDel(outer); err != nil { // left by an earlier allocation in this slot
			return nil, nil, err
		}
	} else if !errors.As(err, &missing) {
		return nil, nil, err
	}
	if old, err := inside.LinkByName("eth0"); err == nil && old.Type() == "veth" { // of the pod's previous address
		if err := inside.LinkDel(old); err != nil {
			return nil, nil, err
		}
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

func setLinkUp(h *netlink.Handle, name string) error {
	l, err := h.LinkByName(name)
	if err != nil {
		return err
	}
	return h.LinkSetUp(l)
}

// singleIPNet returns the network that contains only a.
func singleIPNet(a netip.Addr) *net.IPNet {
	return &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
}

func podMAC(a netip.Addr) net.HardwareAddr {
	return append(net.HardwareAddr{0x0a, 0x58}, a.AsSlice()...)
}

func permanentNeighbor(l netlink.Link, a netip.Addr, mac net.HardwareAddr) *netlink.Neigh {
	return &netlink.Neigh{LinkIndex: l.Attrs().Index, State: netlink.NUD_PERMANENT, IP: a.AsSlice(), HardwareAddr: mac}
}
