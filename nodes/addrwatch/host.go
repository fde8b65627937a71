package addrwatch

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// ReadLinks returns this machine's addresses. Unlike package net, it does not list the links, of which each allocation
// has one. Only IPv4 addresses come with the name of their interface.
func ReadLinks() (Links, error) {
	addrs, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the machine's addresses: %w", err)
	}

	links := Links{}
	for _, a := range addrs {
		if ip, ok := netip.AddrFromSlice(a.IP); ok && !ip.IsLinkLocalUnicast() {
			name, _, _ := strings.Cut(a.Label, ":") // without an alias
			ones, bits := a.Mask.Size()
			links[ip.Unmap()] = Link{Name: name, Leased: a.Flags&unix.IFA_F_PERMANENT == 0, NoSubnet: ones == bits}
		}
	}
	return links, nil
}

// HasDefaultRoute reports whether this machine is known to have a default route for IPv4.
func HasDefaultRoute() bool {
	routes, err := netlink.RouteList(nil, netlink.FAMILY_V4)
	isDefault := func(r netlink.Route) bool { return r.Dst == nil || r.Dst.IP.IsUnspecified() }
	return err == nil && slices.ContainsFunc(routes, isDefault)
}
