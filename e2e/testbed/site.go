package testbed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
)

// SiteKind is how a site's router connects its machines to the bridge, which stands for the internet.
type SiteKind int

// Kinds of sites.
const (
	// Cloud gives each machine a public address by 1:1 NAT.
	Cloud SiteKind = iota
	// Home masquerades with random ports and accepts no connection. All homes use the same private addresses.
	Home
)

// Site is a private network behind a router. It needs the programs ip and nft.
type Site struct {
	Name   string
	Kind   SiteKind
	Router *Machine // its DropPackets filters the uplink

	lan          *netlink.Bridge
	subnet, last byte
	blocked      map[string]bool // the elements of the router's set
}

// Like the internet, the router silently drops packets to other private networks.
const routerScript = `echo 1 >/proc/sys/net/ipv4/ip_forward
ip addr add %s/24 dev lan; ip link set lan up; ip route add blackhole 192.168.0.0/16
nft 'add table ip site
add chain ip site inward { type nat hook prerouting priority dstnat; }
add chain ip site outward { type nat hook postrouting priority srcnat; }
add chain ip site guard { type filter hook prerouting priority 0; }
add set ip site blocked { type ipv4_addr . ipv4_addr; }
add rule ip site guard ip saddr . ip daddr @blocked drop
add rule ip site guard ip daddr . ip saddr @blocked drop'
`

const homeScript = `nft 'add rule ip site outward oifname eth0 masquerade fully-random
add rule ip site guard iifname eth0 ct state != { established, related } drop'`

// NewSite creates a site without machines. dir is the disk of its router. Close removes the site.
func (w *Bridge) NewSite(name, dir string, kind SiteKind) (*Site, error) {
	router, err := w.NewMachine(name, dir, false)
	if err != nil {
		return nil, err
	}
	if err := router.Boot(); err != nil {
		return nil, err
	}

	s := &Site{Name: name, Kind: kind, Router: router, subnet: router.number, last: 10, blocked: map[string]bool{}}
	s.lan = &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: linkName(router) + "lan", Flags: net.FlagUp}}
	if err := netlink.LinkAdd(s.lan); err != nil {
		return nil, fmt.Errorf("create the bridge of site %s: %w", name, err)
	}
	w.sites = append(w.sites, s)

	if err := plug(linkName(router)+"gw", s.lan, "lan", router.InitPID()); err != nil {
		return nil, err
	}

	script := routerScript
	if kind == Home {
		s.subnet, script = 0, script+homeScript
	}
	return s, s.configure(script, s.address(1))
}

func (s *Site) address(host byte) net.IP { return net.IPv4(192, 168, s.subnet, host) }

func (s *Site) configure(script string, args ...any) error {
	_, err := s.Router.Run(context.Background(), "/bin/sh", "-ec", fmt.Sprintf(script, args...))
	return err
}

// Add moves a machine that is off into the site. In a cloud, its former address becomes its PublicIP.
func (s *Site) Add(m *Machine) error {
	former := m.IP
	s.last++
	m.Site, m.IP = s, s.address(s.last)
	if s.Kind == Home {
		return nil
	}

	m.PublicIP = former
	return s.configure(`ip addr add %[1]s/32 dev eth0
nft add rule ip site inward ip daddr %[1]s dnat to %[2]s
nft add rule ip site outward ip saddr %[2]s snat to %[1]s`, m.PublicIP, m.IP)
}

// readdress gives a running machine another address in the site. It keeps its PublicIP.
func (s *Site) readdress(m *Machine, pid int) error {
	former := m.IP
	s.last++
	m.IP = s.address(s.last)
	if err := readdress(pid, former, m.IP, s.address(1)); err != nil || s.Kind == Home {
		return err
	}

	err := s.configure(`nft insert rule ip site inward ip daddr %[1]s dnat to %[2]s
nft add rule ip site outward ip saddr %[2]s snat to %[1]s`, m.PublicIP, m.IP)
	flush := func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) } // 1:1 NAT has no state
	return errors.Join(err, InNetNS(s.Router.NetNS(), flush))
}

// Cut disconnects the site's uplink. Its machines still reach each other.
func (s *Site) Cut() error { return s.Router.CutLink() }

// Heal reconnects the site's uplink.
func (s *Site) Heal() error { return s.Router.HealLink() }

// Block makes the router drop or pass the packets between one of its machines and an address, unless that is nil.
func (s *Site) Block(m *Machine, remote net.IP, drop bool) error {
	pair := fmt.Sprint(m.IP, " . ", remote)
	if remote == nil || s.blocked[pair] == drop {
		return nil
	}

	s.blocked[pair] = drop
	if drop {
		return s.configure("nft add element ip site blocked { %s }", pair)
	}
	return s.configure("nft delete element ip site blocked { %s }", pair)
}

// Renumber gives the router of a home a new public address, and makes it forget its connections.
func (s *Site) Renumber() error {
	if s.Kind != Home {
		return fmt.Errorf("renumber site %s: it is not a home", s.Name)
	}
	flush := func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) }
	return errors.Join(s.Router.Readdress(), InNetNS(s.Router.NetNS(), flush))
}

// ExternalIP returns the machine's public address if it has one, and otherwise its own.
func (m *Machine) ExternalIP() net.IP {
	if m.PublicIP != nil {
		return m.PublicIP
	}
	return m.IP
}

// Dial opens a connection from inside the machine.
func (m *Machine) Dial(ctx context.Context, network, addr string) (c net.Conn, err error) {
	err = InNetNS(m.NetNS(), func() error {
		c, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return c, err
}

// SiteOptions describes a site of a Testbed.
type SiteOptions struct {
	Name     string
	Kind     SiteKind
	Machines []string // such as "m1"
}

// CloudsAndHomes returns the sites for three servers in two clouds, and two workers in different homes.
func CloudsAndHomes() []SiteOptions {
	return []SiteOptions{
		{"aws", Cloud, []string{"m1", "m2"}}, {"gcp", Cloud, []string{"m3"}},
		{"house", Home, []string{"m4"}}, {"office", Home, []string{"m5"}},
	}
}

// Site returns the site with a name, or nil.
func (tb *Testbed) Site(name string) *Site {
	for _, s := range tb.Wire.sites {
		if s.Name == name {
			return s
		}
	}
	return nil
}

// place adds a machine to the site that Options.Sites assigns to it. Any other machine is public at its own address.
func (tb *Testbed) place(m *Machine) error {
	if len(tb.Sites) == 0 {
		return nil
	}

	i := slices.IndexFunc(tb.Sites, func(o SiteOptions) bool { return slices.Contains(o.Machines, m.Name) })
	if i < 0 {
		m.PublicIP = m.IP
		return nil
	}

	o := tb.Sites[i]
	if tb.Site(o.Name) == nil {
		if _, err := tb.Wire.NewSite(o.Name, filepath.Join(tb.Dir, "router-"+o.Name), o.Kind); err != nil {
			return err
		}
	}
	return tb.Site(o.Name).Add(m)
}
