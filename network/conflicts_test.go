package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/state"
)

func TestOneNetworkPerMachine(t *testing.T) {
	cfg := testConfig(t)
	open(t, cfg)
	if _, err := Open(cfg); err == nil || !strings.Contains(err.Error(), "another agent on this machine") {
		t.Errorf("second Open on the machine: got error %v", err)
	}
}

// A range that the machine already routes elsewhere would cut it off from that network.
func TestRangeInUse(t *testing.T) {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	vpn := &netlink.Route{LinkIndex: lo.Attrs().Index,
		Dst: &net.IPNet{IP: net.IPv4(10, 80, 0, 0), Mask: net.CIDRMask(16, 32)}}
	if err := netlink.RouteAdd(vpn); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := netlink.RouteDel(vpn); err != nil {
			t.Error(err)
		}
	})
	cfg := testConfig(t)
	const want = "the pod network's range 10.64.0.0/10 overlaps another network that this machine reaches: " +
		"10.80.0.0/16 via link lo; remove that route, or create the cluster with another range: network { range = … }"
	if _, err := Open(cfg); err == nil || err.Error() != want {
		t.Errorf("got the error %v, want %s", err, want)
	}
	if cfg.Range = netip.MustParsePrefix(FreeRange(false)); cfg.Range.String() != "10.192.0.0/10" {
		t.Errorf("FreeRange returned %s, want 10.192.0.0/10", cfg.Range)
	}
	open(t, cfg)

	routes, err := ForeignRoutes(false, 100)
	got := fmt.Sprint(routes)
	if err != nil || !strings.Contains(got, "10.80.0.0/16") || strings.Contains(got, "10.192.") {
		t.Errorf("ForeignRoutes returned %s, %v, want the VPN's route and none of the pod network", got, err)
	}
}

// The routes of an earlier agent are not a conflict, regardless of its range, node number and transport.
func TestOwnRoutesAreNotForeign(t *testing.T) {
	m := lan(t, 1500, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5})
	t.Cleanup(func() { m.in(t, func() error { return Remove(m.Netns("db")) }) })
	m.in(t, func() error { // a route to a peer through a link with the name of the WireGuard link
		link := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: wireguardLink, Flags: net.FlagUp}}
		if err := netlink.LinkAdd(link); err != nil {
			return err
		}
		err := netlink.RouteAdd(&netlink.Route{LinkIndex: link.Index,
			Dst: prefixToIPNet(state.PodPrefix(m.cfg.Range, 7))})
		return errors.Join(err, checkRange(m.host, m.cfg.Range, false), netlink.LinkDel(link))
	})
	for _, c := range []struct {
		pods   string
		number int
		routed bool
	}{
		{"10.64.0.0/12", 1, false}, {"10.64.0.0/10", 1, true}, {"10.64.0.0/10", 2, true}, {"10.64.0.0/10", 3, false},
	} {
		m.in(t, func() (err error) {
			if got := FreeRange(false); got != state.DefaultPodRange {
				t.Errorf("before %v: FreeRange returned %s, want the default range", c, got)
			}
			cfg := m.cfg
			cfg.Range = netip.MustParsePrefix(c.pods)
			cfg.Number = c.number
			cfg.Routed = c.routed
			if err := m.Close(); err != nil {
				return err
			}
			if m.Network, err = Open(cfg); err != nil {
				return err
			}
			routes, err := netlink.RouteList(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}, netlink.FAMILY_V4)
			var got []netip.Prefix
			for _, r := range routes {
				got = append(got, destination(r))
			}
			if !slices.Equal(got, cfg.rejectPrefixes()) {
				t.Errorf("%v: lo has routes to %v, want %v", c, got, cfg.rejectPrefixes())
			}
			return err
		})
	}
}

// A restarted agent keeps serving the allocations that are running, and reports the conflict while it lasts.
func TestRunningPodsKeepTheirNetworkDespiteAConflict(t *testing.T) {
	cfg := testConfig(t)
	n := open(t, cfg)
	cfg.Pods = []Pod{{AllocID: "web", Slot: 1}, {AllocID: "client", Slot: 2}}
	vpn := &netlink.Route{LinkIndex: 1, Dst: prefixToIPNet(netip.MustParsePrefix("10.100.0.0/24"))}
	if err := errors.Join(n.AddPod(t.Context(), cfg.Pods[0]), n.AddPod(t.Context(), cfg.Pods[1]), n.Close(),
		netlink.RouteAdd(vpn)); err != nil {
		t.Fatal(err)
	}
	reopened, err := Open(cfg)
	if err != nil {
		t.Fatal(errors.Join(err, netlink.RouteDel(vpn)))
	}
	n.ruleset = reopened.ruleset
	n.host = reopened.host
	n.sweeper = reopened.sweeper
	n.machineLock = reopened.machineLock
	connectPods(t, reopened, cfg.Pods[0], cfg.Pods[1])
	reopened.inspect(t.Context())
	if !strings.Contains(reopened.Condition().Fault, "10.100.0.0/24") {
		t.Errorf("the condition is %+v, want the conflict", reopened.Condition())
	}
	if err := netlink.RouteDel(vpn); err != nil {
		t.Fatal(err)
	}
	reopened.inspect(t.Context())
	if reopened.Condition().Fault != "" {
		t.Errorf("without the route the condition is %+v", reopened.Condition())
	}
}

func TestRangeOverridesAWiderRoute(t *testing.T) {
	m := lan(t, 1500, 1500)[0]
	m.shell(t, "ip route add 10.0.0.0/8 dev lo")
	healthy := func() bool {
		m.inspections(t, 1)
		return m.Condition().Fault == ""
	}

	for _, use := range []string{"addr %s 10.70.0.2/32 dev lo", "route %s 10.70.0.0/24 dev lo",
		"route %s 192.0.2.0/24 via 10.70.0.1 dev eth0 onlink"} {
		m.shell(t, "ip "+fmt.Sprintf(use, "add"))
		if healthy() {
			t.Errorf("no conflict after ip "+use, "add")
		}
		m.shell(t, "ip "+fmt.Sprintf(use, "del"))
	}
	if !healthy() {
		t.Errorf("the wider route is a conflict: %+v", m.Condition())
	}

	m.in(t, func() (err error) {
		cfg, keeping := m.cfg, m.cfg
		keeping.KeepWiderRoutes = true
		if err := m.Close(); err != nil {
			return err
		}
		if _, err := Open(keeping); !errors.Is(err, ErrOverlap) {
			return errors.Join(errors.New("a wider route that must be kept is no conflict"), err)
		}
		m.Network, err = Open(cfg)
		return err
	})
}
