package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// lockMachine ensures that this is the only pod network on the machine, because two agents would undo each other's
// changes. The lock is an abstract socket, which is scoped to the network namespace and released when the process
// exits.
func lockMachine() (net.Listener, error) {
	l, err := net.Listen("unix", "@drover/network")
	if errors.Is(err, unix.EADDRINUSE) {
		return nil, ErrClaimed
	}
	return l, err
}

// ErrOverlap is wrapped by the error of Open if the machine routes a part of the range elsewhere.
var ErrOverlap = errors.New("overlaps another network")

// checkRange returns an error if the machine already routes a part of the range elsewhere, even by a wider route.
func checkRange(host *netlink.Handle, pods netip.Prefix, routed bool) error {
	found, err := foreignRoutes(host, pods, routed, 1)
	if len(found) == 0 {
		return err
	}
	return overlapError(pods, found[0])
}

func overlapError(pods netip.Prefix, r site.Route) error {
	return fmt.Errorf("the pod network's range %s %w that this machine reaches: %s via %s; remove that route, "+
		"or create the cluster with another range: network { range = … }", pods, ErrOverlap, r.To, r.Via)
}

// ForeignRoutes returns up to limit routes of this machine that the pod network's range must not contain.
func ForeignRoutes(routed bool, limit int) ([]site.Route, error) {
	found, err := foreignRoutes(&netlink.Handle{}, netip.PrefixFrom(netip.IPv4Unspecified(), 0), routed, limit)
	if err != nil {
		return nil, err
	}

	used, err := usedAddresses(found, true)
	return append(found, used[:min(len(used), limit-len(found))]...), err
}

// foreignRoutes returns the first routes that conflict with a range. With the routed transport the machine may
// legitimately have routes to pods, so only the subnets of its own links count.
func foreignRoutes(host *netlink.Handle, pods netip.Prefix, routed bool, limit int) (found []site.Route, err error) {
	routes, err := host.RouteList(nil, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("read the machine's routes: %w", err)
	}
	droverLinks := map[int]bool{} // caches link lookups, because the overlay has a route for each node
	for _, r := range routes {
		dst := destination(r)
		exempt := droverLinks[r.LinkIndex] || isBlockRoute(r)
		if exempt || !conflicts(dst, pods) || routed && r.Protocol != unix.RTPROT_KERNEL {
			continue
		}
		via := "a multipath, blackhole or unreachable route"
		if r.LinkIndex != 0 {
			link, err := host.LinkByIndex(r.LinkIndex)
			if errors.As(err, new(netlink.LinkNotFoundError)) {
				continue // the link was deleted in the meantime, along with its routes
			}
			if err != nil {
				return nil, fmt.Errorf("read the link of the machine's route to %s: %w", dst, err)
			}
			droverLinks[r.LinkIndex] = isDroverLink(link.Attrs().Name)
			if droverLinks[r.LinkIndex] || link.Attrs().Name == "lo" && isRejectRoute(r) {
				continue
			}
			via = "link " + link.Attrs().Name
		}
		if found = append(found, site.Route{To: dst, Via: via}); len(found) == limit {
			break
		}
	}
	return found, nil
}

// conflicts reports whether a route's destination competes with the range.
func conflicts(dst, pods netip.Prefix) bool { return site.Route{To: dst}.Conflicts(pods) }

// isDroverLink reports whether an agent of any release creates links with this name.
func isDroverLink(name string) bool {
	return name == overlayLink || name == wireguardLink || podLinkName.MatchString(name)
}

// isRejectRoute reports whether a route through lo is one that addRejectRoutes adds, for any range, node number or
// transport. Released agents do not mark these routes, so they are recognized by their form: ip-route(8) would give
// such a route the scope "link".
func isRejectRoute(r netlink.Route) bool {
	bits := destination(r).Bits()
	return r.Gw == nil && r.Src != nil && r.Scope == netlink.SCOPE_UNIVERSE && r.Type == unix.RTN_UNICAST &&
		(bits >= 8 && bits <= 16 || bits == 32-state.PodBits)
}

// destination returns the destination of an IPv4 route, or an invalid prefix if the route has none.
func destination(r netlink.Route) netip.Prefix {
	if r.Dst == nil {
		return netip.Prefix{}
	}
	addr, _ := netip.AddrFromSlice(r.Dst.IP.To4())
	bits, _ := r.Dst.Mask.Size()
	return netip.PrefixFrom(addr, bits)
}
