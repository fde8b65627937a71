package node

import (
	"maps"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/nodes/addrwatch"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

func TestAddressesIn(t *testing.T) {
	ip := netip.MustParseAddr
	ifaceAddrs := map[string][]netip.Addr{
		"eth0": {ip("fe80::1"), ip("10.0.0.7"), ip("10.0.0.9")}, "eth1": {ip("10.0.0.2"), ip("192.0.2.1")},
	}
	matches := addressesIn(map[string]config.HostNetwork{
		"private": {CIDR: "10.0.0.0/8"}, "public": {CIDR: "192.0.2.0/24"}, "first": {Interface: "eth0"},
		"both": {CIDR: "10.0.0.0/8", Interface: "eth1"}, "none": {CIDR: "172.16.0.0/12"},
	}, ifaceAddrs)

	var s networkAddresses
	s.choose(time.Time{}, matches, nil, map[string][]string{
		"first": {"10.0.0.3", "10.0.0.9", "10.0.0.4"}, "public": {"192.0.2.8"}, "none": {"172.16.0.1"},
	})
	want := map[string]string{"private": "10.0.0.2", "public": "192.0.2.1", "first": "10.0.0.9", "both": "10.0.0.2"}
	if got := s.chosen; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHostNetworkWaitsForItsAddress(t *testing.T) {
	var s networkAddresses
	for _, step := range []struct {
		second      int64
		addrs, want string
		waiting     bool
	}{
		{0, "10.0.0.1 10.0.0.2", "10.0.0.1", false},
		{10, "10.0.0.2", "10.0.0.1", true},
		{20, "10.0.0.2", "10.0.0.1", true},
		{21, "10.0.0.1 10.0.0.2", "10.0.0.1", false},
		{50, "192.0.2.1", "", false},
		{60, "10.0.0.3 192.0.2.1", "10.0.0.1", true},
		{62, "10.0.0.3 192.0.2.1", "10.0.0.3", false},
	} {
		links, matches := addrwatch.Links{}, map[string][]netip.Addr{}
		for text := range strings.FieldsSeq(step.addrs) {
			addr := netip.MustParseAddr(text)
			links[addr], matches["vpn"] = addrwatch.Link{}, append(matches["vpn"], addr)
		}

		waiting := s.choose(time.Unix(step.second, 0), matches, links, map[string][]string{"vpn": {"10.0.0.1"}})
		if got := s.chosen["vpn"]; got != step.want || waiting != step.waiting {
			t.Errorf("%+v: got %q, waiting: %t", step, got, waiting)
		}
	}
}

func TestHostNetworkLost(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := &Client{runner: runnerWithPort(t)}
		c.cfg.Client.HostNetworks = map[string]config.HostNetwork{"vpn": {}, "unused": {}}

		var conditions condition.Set
		observe := func(vpn string) []state.Condition {
			c.node = &state.Node{HostNetworks: map[string]string{"vpn": vpn}}
			for range 10 {
				time.Sleep(time.Second)
				c.observeHostNetworks(condition.NewContext(t.Context(), &conditions))
			}
			return conditions.OnNode()
		}
		got := observe("")
		if len(got) != 1 || got[0].Code != state.ConditionHostNetworkLost || got[0].Subject != "vpn" {
			t.Errorf("without an address: %v", got)
		}
		if got := observe("172.16.0.2"); len(got) > 0 {
			t.Errorf("with a new address: %v", got)
		}
	})
}

// runnerWithPort returns a runner with a port at 172.16.0.1 in the host network "vpn".
func runnerWithPort(t *testing.T) *runtime.Runner {
	cfg := runtime.DefaultConfig()
	cfg.NodeID, cfg.Dir, cfg.NoSync = "n", t.TempDir(), true
	cfg.Drivers = map[string]runtime.Driver{"fake": fake.New(fake.NewMachine())}
	r, err := runtime.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- r.Run(t.Context()) }()
	t.Cleanup(func() { <-done })

	r.Obey(runtime.Orders{Run: []runtime.Assigned{{
		Job: &state.Job{TaskGroups: []state.TaskGroup{{
			Tasks:    []state.Task{{Name: "t", Driver: "fake"}},
			Networks: []state.Network{{DynamicPorts: []state.Port{{Label: "db", HostNetwork: "vpn"}}}},
		}}},
		Alloc: &state.Alloc{ID: "a1b2c3d4", AllocNode: &state.AllocNode{NodeID: "n"},
			AllocGroup: &state.AllocGroup{}, Ports: []state.AllocPort{{Label: "db", HostIP: "172.16.0.1"}}},
	}}})
	return r
}
