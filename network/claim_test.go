package network

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestOneNetworkAMachine(t *testing.T) {
	cfg := testConfig(t)
	open(t, cfg)
	if _, err := Open(cfg); err == nil || !strings.Contains(err.Error(), "another agent on this machine") {
		t.Errorf("the second agent of a machine hears %v", err)
	}
}

// A range that the machine reaches elsewhere would cut it off from there.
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
	const want = "the pod network's range 10.64.0.0/10 has addresses of another network that this machine reaches: " +
		"10.80.0.0/16 by link lo; a new cluster takes another one from its configuration, network { range = … }"
	if _, err := Open(cfg); err == nil || err.Error() != want {
		t.Errorf("got the error %v, want %s", err, want)
	}
	if cfg.Range = netip.MustParsePrefix(FreeRange(false)); cfg.Range.String() != "10.192.0.0/10" {
		t.Errorf("a new cluster takes %s, want 10.192.0.0/10", cfg.Range)
	}
	open(t, cfg)
}
