package network

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestClosedPortOfPod(t *testing.T) {
	const closed, open = "172.31.0.1:20000", "172.31.0.1:20001"
	nodes := lan(t, 1500, 1500)
	ports := []state.AllocPort{{HostPort: 20000, To: 80, AllocIP: "10.64.2.5"}, {HostPort: 20001, To: 80}}
	nodes[0].cfg.ClosedPorts = func(*state.NetTable) []state.AllocPort { return ports[:1] }
	web := Pod{AllocID: "web", JobID: "shop", Group: "web", Slot: 5, Ports: ports}
	nodes[0].serve(t, web)
	for _, m := range nodes {
		m.serve(t, Pod{AllocID: "other", Slot: 6})
	}

	expect := func(when, from, to string, want bool) {
		t.Helper()
		if got := connects(t, from, to, want); got != want {
			t.Errorf("%s: connected from %s to %s: %t", when, from, to, got)
		}
	}
	check := func(when string, admitsPods bool) {
		t.Helper()
		expect(when, ownNamespace, closed, false)
		expect(when, ownNamespace, open, true)
		for _, m := range nodes {
			expect(when, m.ns, closed, true)
			expect(when, m.Netns("other"), closed, admitsPods)
		}
	}
	check("without a policy", true)

	table := *nodes[0].table
	at := state.NetPod{Node: 1, Slot: 5}
	table.Isolation = &state.NetIsolation{
		ClosedPorts: &state.NetClosedPorts{Pods: []state.IsolatedPod{
			{NetPod: at, Ports: map[netip.AddrPort]int{netip.MustParseAddrPort(closed): 80}},
		}},
		Groups: []state.NetGroup{{Job: state.JobKey{ID: "shop"}, Group: "web", Closed: true, Pods: []state.NetPod{at}}},
	}
	setTableOnAll(t, nodes, &table)
	check("with closed networks", false)
	for _, m := range nodes {
		expect("with closed networks", m.Netns("other"), open, true)
	}

	web.Callers = &state.Callers{Outside: true}
	nodes[0].in(t, func() error { return nodes[0].AddPod(t.Context(), web) })
	check("with a policy", false)
}

func TestClosedPortOnHostNetwork(t *testing.T) {
	nodes := lan(t, 1500, 1500)
	m := nodes[0]
	var l net.Listener
	inNetns(t, m.ns, func() (err error) {
		l, err = net.Listen("tcp", ":20000")
		return err
	})
	t.Cleanup(func() { _ = l.Close() })
	m.shell(t, "ip addr add fd00::1/64 dev eth0 nodad")
	nodes[1].shell(t, "ip addr add fd00::2/64 dev eth0 nodad")
	byIPv6 := func() (err error) {
		inNetns(t, nodes[1].ns, func() error {
			c, dialErr := (&net.Dialer{Timeout: 2 * time.Second}).Dial("tcp6", "[fd00::1]:20000")
			if err = dialErr; err == nil {
				return c.Close()
			}
			return nil
		})
		return err
	}
	if err := byIPv6(); err != nil {
		t.Fatal(err)
	}

	m.cfg.ClosedPorts = func(*state.NetTable) []state.AllocPort { return []state.AllocPort{{HostPort: 20000}} }
	m.inspections(t, 1) // as after an update in place
	for from, want := range map[string]bool{ownNamespace: false, m.ns: true, nodes[1].ns: true} {
		if got := connects(t, from, "172.31.0.1:20000", want); got != want {
			t.Errorf("connected from %s: %t", from, got)
		}
	}
	if _, timedOut := errors.AsType[net.Error](byIPv6()); !timedOut {
		t.Error("the port is open for IPv6")
	}

	table := *m.table
	table.Isolation = &state.NetIsolation{ClosedPorts: &state.NetClosedPorts{
		Addresses: map[int][]netip.Addr{2: {netip.MustParseAddr("172.31.0.100")}},
	}}
	setTableOnAll(t, nodes, &table)
	if !connects(t, ownNamespace, "172.31.0.1:20000", true) {
		t.Error("the port is closed to another address of a node")
	}
}
