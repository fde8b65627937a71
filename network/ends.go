package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// ends are the parts of the range that have no way on from this node but to its own pods. Where the network between the
// nodes knows the way to the pods of others, they are its own part, the services, and
// what pods call at their localhost.
func (c Config) ends() []netip.Prefix {
	if c.Routed {
		return []netip.Prefix{state.PodPrefix(c.Range, 0), state.PodPrefix(c.Range, c.Number),
			netip.PrefixFrom(state.ServiceAddr(c.Range, 0), 16)}
	}
	return []netip.Prefix{c.Range}
}

// refuseOthers leads what is nobody's there to lo, where the rules refuse it: see Config.chains. Without it, packets to
// services would have no way from a node without a default route, and leave by it from others.
func (n *Network) refuseOthers() error {
	lo, err := n.host.LinkByName("lo")
	if err != nil {
		return err
	}
	for _, p := range n.cfg.ends() {
		route := &netlink.Route{Dst: network(p), LinkIndex: lo.Attrs().Index, Src: n.cfg.HostIP.AsSlice()}
		if err := n.host.RouteReplace(route); err != nil {
			return fmt.Errorf("route %s: %w", p, err)
		}
	}
	return nil
}

// changeTransport removes what an agent with another transport, range or node number has left: it would hide the
// routes of this one.
func (n *Network) changeTransport() error {
	lo, err := n.host.LinkByName("lo")
	if err != nil {
		return err
	}
	routes, err := n.host.RouteList(lo, netlink.FAMILY_V4)
	if err != nil {
		return fmt.Errorf("read the machine's routes: %w", err)
	}
	for _, r := range routes {
		dst := destination(r)
		if !isEnd(r) || !dst.Overlaps(n.cfg.Range) || slices.Contains(n.cfg.ends(), dst) {
			continue
		}
		if err := n.host.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove the route to %s: %w", dst, err)
		}
	}
	if !n.cfg.Routed {
		return nil
	}
	l, err := n.host.LinkByName(overlayLink)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil
	}
	if err != nil {
		return err
	}
	return n.host.LinkDel(l)
}

func network(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
