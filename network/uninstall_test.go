package network

import (
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
)

// Traces finds every object that a pod network creates, and each can be removed.
func TestTraces(t *testing.T) {
	cfg := testConfig(t)
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.AddrReplace(lo, &netlink.Addr{IPNet: singleIPNet(cfg.HostIP)})
	}
	if err != nil {
		t.Fatal(err)
	}
	n, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Close() }() // its objects have already been removed
	if err := n.AddPod(t.Context(), Pod{AllocID: "a1", Slot: 7}); err != nil {
		t.Fatal(err)
	}
	found, err := Traces(cfg.Range)
	if err != nil {
		t.Fatal(err)
	}
	var kinds []string
	for _, x := range found {
		kinds = append(kinds, x.Kind+" "+x.Name)
	}
	for _, want := range []string{"network link drover0", "network link dr3-7", "nftables table drover",
		"route " + cfg.Range.String()} {
		if !slices.Contains(kinds, want) {
			t.Errorf("%q does not include %s", kinds, want)
		}
	}
	for _, x := range found {
		if err := x.Remove(); err != nil {
			t.Errorf("remove %s %s: %v", x.Kind, x.Name, err)
		}
	}
	if left, err := Traces(cfg.Range); len(left) > 0 || err != nil {
		t.Errorf("left: %v, %v", left, err)
	}
	if err := n.RemovePod(t.Context(), "a1"); err != nil {
		t.Error(err)
	}
}
