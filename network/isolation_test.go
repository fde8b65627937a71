package network

import (
	"errors"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

func TestIsolatedNamespace(t *testing.T) {
	const direct, published, upstream = "10.64.2.5:80", "172.31.0.1:20000", "127.0.0.1:9000"
	nodes := lan(t, 1500, 1500)
	db := Pod{AllocID: "db", Namespace: "bank", Slot: 5, Ports: []state.AllocPort{{HostPort: 20000, To: 80}}}
	nodes[0].serve(t, db)
	for _, m := range nodes {
		for slot, name := range map[int]string{6: "bank", 7: "shop"} {
			p := Pod{AllocID: name, Namespace: name, Slot: slot,
				Upstreams: []Upstream{{9000, state.ServiceKey{Name: "db"}}}}
			m.in(t, func() error { return m.AddPod(t.Context(), p) })
		}
	}

	open := *nodes[0].table
	open.Services = []state.NetService{
		{Name: "db", Number: 1, Endpoints: []state.Endpoint{{Node: 1, Slot: 5, Listen: 80, Port: 80}}},
		{Name: "shop", Number: 2, Others: []state.NetPod{{Node: 1, Slot: 7}, {Node: 2, Slot: 7}}},
	}
	isolated := open
	isolated.Isolation = &state.NetIsolation{Pods: map[string][]state.IsolatedPod{"bank": {
		{NetPod: state.NetPod{Node: 1, Slot: 5}, Ports: map[netip.AddrPort]int{netip.MustParseAddrPort(published): 80}},
		{NetPod: state.NetPod{Node: 2, Slot: 6}},
	}}}

	expect := func(from string, want error, addrs ...string) {
		for _, to := range addrs {
			inNetns(t, from, func() error {
				if _, err := fetch(to); !errors.Is(err, want) {
					t.Errorf("from %s to %s: got %v, want %v", from, to, err, want)
				}
				return nil
			})
		}
	}
	expectPods := func(namespace string, want error) {
		for _, m := range nodes {
			expect(m.Netns(namespace), want, direct, web, published, upstream)
		}
	}

	setTableOnAll(t, nodes, &isolated)
	expectPods("bank", nil)
	expectPods("shop", unix.ECONNREFUSED)
	expect(nodes[1].ns, nil, direct, web, published)
	expect("/proc/self/ns/net", nil, published)

	setTableOnAll(t, nodes, &open)
	expectPods("shop", nil)

	setTableOnAll(t, nodes, &isolated)
	db.Callers = &state.Callers{Services: []state.ServiceKey{{Name: "shop"}}}
	nodes[0].in(t, func() error { return nodes[0].AddPod(t.Context(), db) })
	expectPods("shop", nil)
}
