package network

import (
	"errors"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// A pod with a network policy is reachable from the allowed services and from nodes. All other clients are rejected
// immediately, even if a node forwards them or translates their address.
func TestNetworkPolicy(t *testing.T) {
	nodes := lan(t, 1500, 1500)
	local, remote := nodes[0], nodes[1]
	db := Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 20000, To: 80}},
		Callers: &state.Callers{Services: []state.ServiceKey{{Name: "web"}}}}
	local.serve(t, db)
	for _, m := range nodes {
		for slot, name := range map[int]string{6: "web", 7: "other"} {
			m.in(t, func() error { return m.AddPod(t.Context(), Pod{AllocID: name, Slot: slot}) })
		}
	}
	table := *local.table
	table.Services = []state.NetService{
		{Name: "db", Number: 1, TCP: []state.NetPort{{Port: 5432, Listen: 80}},
			Endpoints: []state.Endpoint{{Node: 1, Slot: 5, Listen: 80, Port: 80}}},
		{Name: "web", Number: 2, Others: []state.NetPod{{Node: 2, Slot: 6}},
			Endpoints: []state.Endpoint{{Node: 1, Slot: 6}}},
	}
	setTableOnAll(t, nodes, &table)

	const outside = "/proc/self/ns/net"
	for _, c := range []struct {
		from, to string
		want     string // the client's address as the pod sees it; "" if it is rejected
		opened   string // the same if the policy allows ingress
	}{
		{local.Netns("web"), "10.64.2.5:80", "10.64.2.6", "10.64.2.6"},
		{remote.Netns("web"), "10.64.2.5:80", "10.64.4.6", "10.64.4.6"},
		{remote.Netns("web"), web, "10.64.4.6", "10.64.4.6"},
		{local.Netns("db"), web, "10.64.2.0", "10.64.2.0"}, // the pod itself
		{local.Netns("other"), "10.64.2.5:80", "", ""},
		{local.Netns("other"), "172.31.0.1:20000", "", ""},
		{remote.Netns("other"), "10.64.2.5:80", "", ""},
		{remote.Netns("other"), web, "", ""},
		// masqueraded, so indistinguishable from its node
		{remote.Netns("other"), "172.31.0.1:20000", "", "172.31.0.2"},
		{local.ns, "10.64.2.5:80", "172.31.0.1", "172.31.0.1"},
		{remote.ns, "10.64.2.5:80", "10.64.4.0", "10.64.4.0"},
		{outside, "172.31.0.1:20000", "", "172.31.0.100"},
		{outside, "172.31.0.1:5432", "", "172.31.0.100"},
		{outside, "172.31.0.2:5432", "", "10.64.5.255"},
	} {
		for _, open := range []bool{false, true} {
			p, want := db, c.want
			if open {
				p.Callers = &state.Callers{Services: db.Callers.Services, Outside: true}
				want = c.opened
			}
			local.in(t, func() error { return local.AddPod(t.Context(), p) })
			inNetns(t, c.from, func() error {
				got, err := fetch(c.to)
				if want == "" && !errors.Is(err, unix.ECONNREFUSED) || want != "" && got != "db "+want {
					t.Errorf("%s from %s, ingress allowed %t: %q, %v, want %q", c.to, filepath.Base(c.from), open, got,
						err, want)
				}
				return nil
			})
		}
	}
}
