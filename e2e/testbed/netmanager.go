package testbed

import (
	"errors"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Damage is what a network manager does to the parts of a machine's network that it does not know.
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

// DamageNetwork acts as a network manager that is restarted. The machine's own link and address remain.
func (n *Node) DamageNetwork(d Damage) error {
	return Within(n.Network(), func() error {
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
	note := func(e error) { err = errors.Join(err, ignoreRace(e)) }
	drovers := strings.HasPrefix(l.Attrs().Name, "dr")
	if d&RemoveAddresses != 0 {
		addrs, e := netlink.AddrList(l, netlink.FAMILY_V4)
		note(e)
		for _, a := range addrs {
			if ones, bits := a.Mask.Size(); ones == bits {
				note(netlink.AddrDel(l, &a))
			}
		}
	}
	if d&RemoveRoutes != 0 && (drovers || l.Attrs().Name == "lo") {
		routes, e := netlink.RouteList(l, netlink.FAMILY_V4)
		note(e)
		for _, r := range routes {
			note(netlink.RouteDel(&netlink.Route{LinkIndex: r.LinkIndex, Dst: r.Dst, Scope: r.Scope}))
		}
	}
	if d&LinksDown != 0 && drovers {
		note(netlink.LinkSetDown(l))
	}
	// wireguard-go exits with its link, and no agent can start it again. `make test-vm` deletes the kernel's link.
	if d&DeleteLinks != 0 && drovers && l.Type() != "tuntap" {
		note(netlink.LinkDel(l))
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
