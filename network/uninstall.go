package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
)

// Trace is a kernel object of the pod network that uninstalling must remove.
type Trace struct {
	Kind, Name string // such as "network link" and "drover0"
	Remove     func() error
}

// Traces returns all kernel objects of the pod network on this machine, so that they can be uninstalled. pods is the
// range of pods and services, or the zero value if it is unknown.
func Traces(pods netip.Prefix) ([]Trace, error) {
	var out []Trace
	links, err := netlink.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list network links: %w", err)
	}
	lo := 0
	for _, l := range links {
		switch name := l.Attrs().Name; {
		case name == "lo":
			lo = l.Attrs().Index
		case isDroverLink(name):
			out = append(out, Trace{"network link", name, func() error { return removeLink(l) }})
		}
	}
	routes, err := netlink.RouteList(nil, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	for _, r := range routes {
		// Without the range, Drover's links are the evidence that routes of this form are its own.
		inRange := pods.Contains(destination(r).Addr()) || !pods.IsValid() && len(out) > 0
		if isBlockRoute(r) || r.LinkIndex == lo && isRejectRoute(r) && inRange {
			out = append(out, Trace{"route", r.Dst.String(), func() error { return netlink.RouteDel(&r) }})
		}
	}
	out = append(out, sysctlTraces()...)
	filters, err := nftablesTraces()
	return append(out, filters...), err
}

// removeLink deletes a link, unless it has disappeared with the network namespace at its other end.
func removeLink(l netlink.Link) error {
	if err := netlink.LinkDel(l); !errors.Is(err, unix.ENODEV) {
		return err
	}
	return nil
}

// ownTables has the name under which each of Drover's tables is listed.
var ownTables = map[nft.Table]string{table: table.Name, tableIPv6: "ip6 " + table.Name,
	denialTables[0]: denialTableName, denialTables[1]: "inet " + denialTableName}

// nftablesTraces returns Drover's tables and its rules in other programs' tables. It returns nothing if the kernel
// lacks nftables.
func nftablesTraces() ([]Trace, error) {
	conn, err := nft.Open()
	if err != nil {
		return nil, nil
	}
	defer func() { _ = conn.Close() }() // nothing was written
	chains, err := conn.Chains()
	if err != nil {
		return nil, fmt.Errorf("read the nftables tables: %w", err)
	}
	seen := map[nft.Table]bool{}
	var out []Trace
	for _, c := range chains {
		t := c.Table
		if seen[t] {
			continue
		}
		seen[t] = true
		if name, isOwn := ownTables[t]; isOwn {
			out = append(out, Trace{"nftables table", name, func() error { return commitChange(t.Delete()) }})
			continue
		}
		if t.Family != unix.NFPROTO_IPV4 && t.Family != unix.NFPROTO_INET {
			continue
		}
		rules, err := conn.Rules(t)
		if err != nil {
			return nil, fmt.Errorf("read the rules of table %s: %w", t.Name, err)
		}
		for _, r := range rules {
			if isPassRule(r) {
				out = append(out, Trace{"nftables rule", "in " + t.Name + " " + r.Chain,
					func() error { return commitChange(t.DeleteRule(r)) }})
			}
		}
	}
	return out, nil
}

func commitChange(c nft.Change) error {
	conn, err := nft.Open()
	if err != nil {
		return err
	}
	return errors.Join(conn.Commit(c), conn.Close())
}

// HasPodLinks reports whether the machine has the link of any pod. It returns true if the links cannot be listed.
func (n *Network) HasPodLinks() bool {
	links, err := n.host.LinkList()
	return err != nil || slices.ContainsFunc(links, func(l netlink.Link) bool {
		return podLinkName.MatchString(l.Attrs().Name)
	})
}

// ForeignVirtualLinks returns the names of other programs' bridges and tunnels, which probably need IP forwarding. A
// machine's only link with an address does not count.
func ForeignVirtualLinks() (names []string) {
	links, _ := netlink.LinkList() // a partial result is still useful
	addressed := 0
	for _, l := range links {
		name := l.Attrs().Name
		if addrs, _ := netlink.AddrList(l, netlink.FAMILY_V4); len(addrs) == 0 || name == "lo" || isDroverLink(name) {
			continue
		}
		addressed++
		if !slices.Contains([]string{"device", "bond", "vlan", "dummy"}, l.Type()) {
			names = append(names, name)
		}
	}
	if addressed < 2 {
		return nil
	}
	return names
}
