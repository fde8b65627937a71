package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// claim makes this the only pod network of the machine: two agents would undo each other's work. The name is one that
// network namespaces have for themselves, and goes when the process ends.
func claim() (net.Listener, error) {
	l, err := net.Listen("unix", "@drover/network")
	if errors.Is(err, unix.EADDRINUSE) {
		return nil, ErrClaimed
	}
	return l, err
}

// FreeRange is a range for a new cluster of which this machine reaches no part elsewhere: the usual one if it can be,
// and also when none is free, so that the nodes say why.
func FreeRange(routed bool) string {
	for _, pods := range []string{state.DefaultPodRange, "10.192.0.0/10", "172.20.0.0/14", "198.18.0.0/15"} {
		if checkRange(&netlink.Handle{}, netip.MustParsePrefix(pods), routed) == nil {
			return pods
		}
	}
	return state.DefaultPodRange
}

// checkRange refuses a range of which the machine reaches a part elsewhere already. Where the network between the nodes
// knows the ways to pods, this machine may have some, too: only the addresses that its own links have count.
func checkRange(host *netlink.Handle, pods netip.Prefix, routed bool) error {
	routes, err := host.RouteList(nil, netlink.FAMILY_V4)
	if err != nil {
		return fmt.Errorf("read the machine's routes: %w", err)
	}
	own := map[int]bool{} // links that were looked up: the overlay has a route for each node
	for _, r := range routes {
		dst := destination(r)
		if own[r.LinkIndex] || !conflicts(dst, pods) || routed && r.Protocol != unix.RTPROT_KERNEL {
			continue
		}
		by := "a route without a single link" // multipath, blackhole or unreachable
		if r.LinkIndex != 0 {
			link, err := host.LinkByIndex(r.LinkIndex)
			if errors.As(err, new(netlink.LinkNotFoundError)) {
				continue // it was deleted since, and its routes with it
			}
			if err != nil {
				return fmt.Errorf("read the link of the machine's route to %s: %w", dst, err)
			}
			own[r.LinkIndex] = ownLink(link.Attrs().Name)
			if own[r.LinkIndex] || link.Attrs().Name == "lo" && isEnd(r) {
				continue
			}
			by = "link " + link.Attrs().Name
		}
		return fmt.Errorf("the pod network's range %s has addresses of another network that this machine reaches: "+
			"%s by %s; remove that route, or create the cluster with another range: "+
			"network { range = … }", pods, dst, by)
	}
	return nil
}

// conflicts reports whether a route's destination competes with the range. A default route does not, nor do its two
// halves, with which VPN clients override it.
func conflicts(dst, pods netip.Prefix) bool {
	return dst.Bits() > 1 && dst != pods && dst.Overlaps(pods)
}

// ownLink reports whether an agent of any release creates links of this name.
func ownLink(name string) bool {
	return name == overlayLink || name == sealedLink || podLinkName.MatchString(name)
}

// isEnd reports whether a route through lo is one that refuseOthers adds, for any range, node number or transport.
// Released agents do not mark these routes, so they are recognized by their form: ip-route(8) would give such a route
// the scope "link".
func isEnd(r netlink.Route) bool {
	bits := destination(r).Bits()
	return r.Gw == nil && r.Src != nil && r.Scope == netlink.SCOPE_UNIVERSE && r.Type == unix.RTN_UNICAST &&
		(bits >= 8 && bits <= 16 || bits == 32-state.PodBits)
}

// destination is the destination of an IPv4 route. It is invalid if the route has none.
func destination(r netlink.Route) netip.Prefix {
	if r.Dst == nil {
		return netip.Prefix{}
	}
	addr, _ := netip.AddrFromSlice(r.Dst.IP.To4())
	bits, _ := r.Dst.Mask.Size()
	return netip.PrefixFrom(addr, bits)
}
