package network

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestBlock(t *testing.T) {
	cfg := testConfig(t)
	pods := netip.MustParsePrefix("172.20.0.0/14")
	block := func(p netip.Prefix) error {
		_, err := Block(p)
		return err
	}
	want := func(blocked bool, when string, errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		if _, err := netlink.RouteGet(pods.Addr().Next().AsSlice()); errors.Is(err, unix.EHOSTUNREACH) != blocked {
			t.Fatalf("%s: the route lookup returned %v", when, err)
		}
	}

	want(true, "blocked twice", block(pods), block(pods))
	want(false, "unblocked", block(netip.Prefix{}))

	vpn := &netlink.Route{LinkIndex: 1, Dst: prefixToIPNet(netip.MustParsePrefix("172.16.0.0/12"))}
	want(false, "with a new overlap", block(pods), netlink.RouteAdd(vpn), block(pods))
	want(true, "without the overlap", netlink.RouteDel(vpn), block(pods))

	traces, err := Traces(pods)
	for _, x := range traces {
		if x.Kind == "route" {
			err = errors.Join(err, x.Remove())
		}
	}
	want(false, "uninstalled", err)

	want(true, "blocked again", block(pods))
	open(t, cfg)
	want(false, "opened")
}
