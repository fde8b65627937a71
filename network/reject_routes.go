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

// rejectPrefixes returns the parts of the range that have no next hop from this node, other than its local pods. That
// is the whole range, except with the routed transport, where the underlying network routes to the pods of other nodes.
// There it is the upstream addresses, the node's own subnet and the service addresses.
func (c Config) rejectPrefixes() []netip.Prefix {
	if c.Routed {
		return []netip.Prefix{state.PodPrefix(c.Range, 0), state.PodPrefix(c.Range, c.Number),
			netip.PrefixFrom(state.ServiceAddr(c.Range, 0), 16)}
	}
	return []netip.Prefix{c.Range}
}

// addRejectRoutes routes unassigned addresses of the range to lo, where the rules reject them (see Config.chains).
// Without these routes, packets to services would be unroutable on a node without a default route, and would leave
// through the default route on other nodes.
func (n *Network) addRejectRoutes() error {
	lo, err := n.host.LinkByName("lo")
	if err != nil {
		return err
	}
	for _, p := range n.cfg.rejectPrefixes() {
		route := &netlink.Route{Dst: prefixToIPNet(p), LinkIndex: lo.Attrs().Index, Src: n.cfg.HostIP.AsSlice()}
		if err := n.host.RouteReplace(route); err != nil {
			return fmt.Errorf("route %s: %w", p, err)
		}
	}
	return nil
}

// removeStaleTransport removes the routes and the overlay link left by an agent with another transport, range or node
// number. They would shadow this agent's routes.
func (n *Network) removeStaleTransport() error {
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
		if !isRejectRoute(r) || !dst.Overlaps(n.cfg.Range) || slices.Contains(n.cfg.rejectPrefixes(), dst) {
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

func prefixToIPNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
