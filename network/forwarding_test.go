package network

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/state"
)

// attach connects a new host to the machine through a link. The host has the address 192.168.subnet.2, and uses the
// machine as its router. attach returns the host's namespace and an address on which it accepts connections.
func (m *machine) attach(t *testing.T, link string, subnet byte) (ns, addr string) {
	t.Helper()
	host := &machine{ns: filepath.Join(t.TempDir(), "host")}
	ip := netip.AddrFrom4([4]byte{192, 168, subnet, 2})
	m.in(t, func() error {
		attrs := netlink.LinkAttrs{Name: link, Flags: net.FlagUp}
		return plug(host.ns, &netlink.Veth{LinkAttrs: attrs, PeerName: "eth0"}, ip)
	})
	t.Cleanup(func() {
		if err := unpin(host.ns); err != nil {
			t.Error(err)
		}
	})

	m.shell(t, fmt.Sprintf("ip addr add %s/24 dev %s", ip.Prev(), link))
	host.shell(t, "ip route add default via "+ip.Prev().String())
	return host.ns, acceptIn(t, host.ns, ip.String()+":80")
}

func TestNodeForwardsOnlyForPodsAndLaterLinks(t *testing.T) {
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 5432, To: 80}}})
	public := acceptIn(t, ownNamespace, "172.31.0.100:0")
	route := &netlink.Route{Dst: prefixToIPNet(netip.MustParsePrefix("192.168.0.0/16")), Gw: m.cfg.HostIP.AsSlice()}
	if err := netlink.RouteAdd(route); err != nil {
		t.Fatal(err)
	}
	privateHost, private := m.attach(t, "eth1", 1)

	var earlier []string
	owns := true
	m.in(t, func() (err error) {
		earlier, err = ForeignLinks()
		return err
	})
	m.cfg.OwnsForwarding = func() ([]string, bool) { return earlier, owns }

	vpnHost, vpn := m.attach(t, "vpn0", 2)
	m.shell(t, "nft 'add table ip engine; add chain ip engine ports { type nat hook prerouting priority -100; }; "+
		"add rule ip engine ports tcp dport 8080 dnat to "+vpn+"'")

	paths := []struct {
		name, from, to string
		allowed        bool
	}{
		{"public to private", ownNamespace, private, false},
		{"public to a later link", ownNamespace, vpn, false},
		{"private to public", privateHost, public, false},
		{"private to a later link", privateHost, vpn, true},
		{"a later link to private", vpnHost, private, true},
		{"a later link to public", vpnHost, public, true},
		{"another program's port", ownNamespace, "172.31.0.1:8080", true},
		{"a published port", ownNamespace, "172.31.0.1:5432", true},
		{"a pod to private", m.Netns("db"), private, true},
	}
	check := func(when string) {
		m.inspections(t, 1)
		for _, p := range paths {
			if want := p.allowed || !owns; connects(t, p.from, p.to, want) != want {
				t.Errorf("%s: %s: want connected=%t", when, p.name, want)
			}
		}
	}
	check("with the guard")

	owns, m.observer.last = false, nil
	check("after the administrator has enabled forwarding")
}
