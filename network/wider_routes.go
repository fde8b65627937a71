package network

import (
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/state/site"
)

// Providers and VPNs route all of 10.0.0.0/8, and use little of it. The pod network's routes are more specific, so both
// work unless the machine needs an address inside the range. Only a join counts open connections as such a need: on a
// member, they may route to pods.

// maxWiderBits is the longest prefix that can be wider than a pod range.
const maxWiderBits = 14

// checkOverlap returns an error that wraps ErrOverlap if the range would cut the machine off from another network.
func (c Config) checkOverlap(host *netlink.Handle) error {
	found, err := foreignRoutes(host, c.Range, c.Routed, math.MaxInt)
	if err != nil {
		return err
	}
	used, err := usedAddresses(found, false)
	if err != nil {
		return err
	}

	for _, r := range slices.Concat(found, used) {
		overridden := r.To.Bits() < c.Range.Bits() && !c.KeepWiderRoutes
		if r.Conflicts(c.Range) && !overridden {
			return overlapError(c.Range, r)
		}
	}
	return nil
}

// usedAddresses returns a host route for each address in a wide route that the machine has or uses as a gateway, and
// optionally for those that it is connected to.
func usedAddresses(foreign []site.Route, connections bool) (used []site.Route, err error) {
	wide := slices.DeleteFunc(slices.Clone(foreign), func(r site.Route) bool { return r.To.Bits() > maxWiderBits })
	if len(wide) == 0 {
		return nil, nil
	}

	seen := map[netip.Addr]bool{}
	add := func(ip net.IP, use string) {
		addr := addrOf(ip.To4())
		if i := slices.IndexFunc(wide, func(r site.Route) bool { return r.To.Contains(addr) }); i >= 0 && !seen[addr] {
			seen[addr] = true
			used = append(used, site.Route{To: netip.PrefixFrom(addr, 32), Via: wide[i].Via + " (" + use + ")"})
		}
	}

	addrs, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("read the machine's addresses: %w", err)
	}
	for _, a := range addrs {
		if !isDroverLink(a.Label) {
			add(a.IP, "its own address")
		}
	}

	routes, err := netlink.RouteList(nil, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("read the machine's routes: %w", err)
	}
	for _, r := range routes {
		add(r.Gw, "a gateway")
	}

	if !connections {
		return used, nil
	}

	for _, family := range []uint8{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		sockets, _ := netlink.SocketDiagTCP(family) // optional in the kernel
		for _, s := range sockets {
			if s.State == netlink.TCP_ESTABLISHED {
				add(s.ID.Destination, "an open connection")
			}
		}
	}
	return used, nil
}
