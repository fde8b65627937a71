package network

import (
	"errors"
	"fmt"
	"math"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// blockMetric identifies the route that Block adds, and gives the reject route precedence.
const blockMetric = math.MaxInt32 - 4646

// Block makes connections to the range fail on a machine that cannot run the pod network. They would otherwise follow
// the default route unencrypted. The zero prefix removes the block, as does a successful Open. A range that overlaps
// another network is not blocked, because the machine may depend on that network.
func Block(pods netip.Prefix) (blocked bool, err error) {
	host := &netlink.Handle{}
	if err := removeBlocks(host, pods); err != nil || !pods.IsValid() {
		return false, err
	}
	if errors.Is(checkRange(host, pods, false), ErrOverlap) {
		return false, removeBlocks(host, netip.Prefix{})
	}

	route := &netlink.Route{Dst: prefixToIPNet(pods), Type: unix.RTN_UNREACHABLE, Priority: blockMetric}
	if err := host.RouteReplace(route); err != nil {
		return false, fmt.Errorf("add an unreachable route to %s: %w", pods, err)
	}
	return true, nil
}

// removeBlocks removes the routes that Block has added for other ranges than keep.
func removeBlocks(host *netlink.Handle, keep netip.Prefix) error {
	routes, err := host.RouteList(nil, netlink.FAMILY_V4)
	if err != nil {
		return fmt.Errorf("read the machine's routes: %w", err)
	}

	for _, r := range routes {
		if !isBlockRoute(r) || destination(r) == keep {
			continue
		}
		if err := host.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove the unreachable route to %s: %w", r.Dst, err)
		}
	}
	return nil
}

func isBlockRoute(r netlink.Route) bool {
	return r.Type == unix.RTN_UNREACHABLE && r.Priority == blockMetric
}
