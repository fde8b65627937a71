package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// The pod network's routes are in the main table. A policy rule can make the kernel consult another table first, as
// VPNs do, where even a default route takes precedence over them.

// policyRouteCondition asks the kernel how it routes the node's subnet, the services, the local pods, and the parts of
// the range that other tables name. n.mu must be held.
func (n *Network) policyRouteCondition(o *observed) (c Condition) {
	first := ""
	isDiverted := func(addr netip.Addr) bool {
		how := n.diversion(o, addr)
		if first == "" && how != "" {
			first = fmt.Sprintf("this machine routes the pod network's address %s %s", addr, how)
		}
		return how != ""
	}

	subnetDiverted := isDiverted(n.cfg.podAddr(externalSlot))
	servicesDiverted := isDiverted(state.ServiceAddr(n.cfg.Range, 1))
	c.Down = subnetDiverted && servicesDiverted
	for _, p := range n.localPods() {
		if isDiverted(n.cfg.podAddr(p.Slot)) {
			c.Unreachable = append(c.Unreachable, p.Slot)
		}
	}
	for _, addr := range o.policyTargets {
		// With the routed transport, any table may route to the pods of other nodes.
		ownsRoute := slices.ContainsFunc(n.cfg.rejectPrefixes(), func(p netip.Prefix) bool { return p.Contains(addr) })
		if ownsRoute && isDiverted(addr) {
			break
		}
	}

	if first != "" {
		c.Fault = fmt.Sprintf("%s; run `ip rule add to %s lookup main pref 1`, and add that rule to the machine's "+
			"network configuration", first, n.cfg.Range)
	}
	return c
}

// diversion describes how the kernel routes an address, or returns "" if it uses the pod network's routes.
func (n *Network) diversion(o *observed, addr netip.Addr) string {
	routes, err := n.host.RouteGet(addr.AsSlice())
	refusals := []error{unix.EINVAL, unix.EACCES, unix.EHOSTUNREACH, unix.ENETUNREACH}
	if slices.ContainsFunc(refusals, func(e error) bool { return errors.Is(err, e) }) {
		return "to a blackhole, prohibit or unreachable route or rule"
	}
	if len(routes) == 0 {
		return "" // the next observation retries
	}

	// Like a connecting socket, repeat the lookup with the chosen source address, which other rules may match.
	route := routes[0]
	match := &netlink.RouteGetOptions{SrcAddr: route.Src, FIBMatch: true}
	if matched, _ := n.host.RouteGetWithOptions(addr.AsSlice(), match); len(matched) > 0 {
		route = matched[0]
	}

	link := ""
	for name, l := range o.links {
		if l.index == route.LinkIndex {
			link = " via link " + name
			if isDroverLink(name) {
				return ""
			}
		}
	}
	if route.Table == unix.RT_TABLE_MAIN || route.Table == unix.RT_TABLE_LOCAL {
		return ""
	}
	return fmt.Sprintf("by the route to %s%s in table %d", destination(route), link, route.Table)
}
