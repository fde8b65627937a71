package testbed

import (
	"errors"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Damage is a set of changes that a network manager makes to network configuration that it does not own.
type Damage int

// Kinds of damage, which can be combined.
const (
	RemoveRoutes      Damage = 1 << iota // of Drover's links and of lo
	RemoveAddresses                      // single addresses: the floating IP and the DNS address
	LinksDown                            // Drover's links
	DeleteLinks                          // Drover's links
	DisableForwarding                    // net.ipv4.ip_forward
	AllDamage         = DisableForwarding<<1 - 1
)

// DamageNetwork simulates the restart of a network manager. The machine's own link and address are left alone.
func (n *Node) DamageNetwork(d Damage) error {
	return InNetNS(n.NetNS(), func() error {
		links, err := netlink.LinkList()
		err = ignoreRace(err)
		for _, l := range links {
			err = errors.Join(err, d.apply(l))
		}
		if d&DisableForwarding != 0 {
			err = errors.Join(err, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("0"), 0))
		}
		return err
	})
}

// apply damages one link.
func (d Damage) apply(l netlink.Link) (err error) {
	record := func(e error) { err = errors.Join(err, ignoreRace(e)) }
	isDroverLink := strings.HasPrefix(l.Attrs().Name, "dr")
	if d&RemoveAddresses != 0 {
		addrs, e := netlink.AddrList(l, netlink.FAMILY_V4)
		record(e)
		for _, a := range addrs {
			if ones, bits := a.Mask.Size(); ones == bits {
				record(netlink.AddrDel(l, &a))
			}
		}
	}
	if d&RemoveRoutes != 0 && (isDroverLink || l.Attrs().Name == "lo") {
		routes, e := netlink.RouteList(l, netlink.FAMILY_V4)
		record(e)
		for _, r := range routes {
			record(netlink.RouteDel(&netlink.Route{LinkIndex: r.LinkIndex, Dst: r.Dst, Scope: r.Scope}))
		}
	}
	if d&LinksDown != 0 && isDroverLink {
		record(netlink.LinkSetDown(l))
	}
	if d&DeleteLinks != 0 && isDroverLink {
		record(netlink.LinkDel(l))
	}
	return err
}

// ignoreRace ignores the errors that an agent causes by adding or removing a link at the same time.
func ignoreRace(err error) error {
	for _, race := range []error{unix.ENODEV, unix.ESRCH, unix.EADDRNOTAVAIL, netlink.ErrDumpInterrupted} {
		if errors.Is(err, race) {
			return nil
		}
	}
	return err
}
