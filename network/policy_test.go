package network

import (
	"errors"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// A pod that names its callers is reached by them and by nodes. All others are refused at once, also where a node leads
// them there, and whatever addresses they come to have on the way.
func TestPolicy(t *testing.T) {
	nodes := lan(t, 1500, 1500)
	here, there := nodes[0], nodes[1]
	db := Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 20000, To: 80}},
		Callers: &state.Callers{Services: []state.ServiceKey{{Name: "web"}}}}
	here.serve(t, db)
	for _, m := range nodes {
		for slot, name := range map[int]string{6: "web", 7: "other"} {
			m.in(t, func() error { return m.AddPod(t.Context(), Pod{AllocID: name, Slot: slot}) })
		}
	}
	table := *here.table
	table.Services = []state.NetService{
		{Name: "db", Number: 1, TCP: []state.NetPort{{Port: 5432, Listen: 80}},
			Endpoints: []state.Endpoint{{Node: 1, Slot: 5, Listen: 80, Port: 80}}},
		{Name: "web", Number: 2, Others: []state.NetPod{{Node: 2, Slot: 6}},
			Endpoints: []state.Endpoint{{Node: 1, Slot: 6}}},
	}
	tellAll(t, nodes, &table)

	const outside = "/proc/self/ns/net"
	for _, c := range []struct {
		from, to string
		want     string // by which address the pod knows who reaches it; "": nobody does
		opened   string // the same where everybody outside may
	}{
		{here.Netns("web"), "10.64.2.5:80", "10.64.2.6", "10.64.2.6"},
		{there.Netns("web"), "10.64.2.5:80", "10.64.4.6", "10.64.4.6"},
		{there.Netns("web"), web, "10.64.4.6", "10.64.4.6"},
		{here.Netns("db"), web, "10.64.2.0", "10.64.2.0"}, // itself
		{here.Netns("other"), "10.64.2.5:80", "", ""},
		{here.Netns("other"), "172.31.0.1:20000", "", ""},
		{there.Netns("other"), "10.64.2.5:80", "", ""},
		{there.Netns("other"), web, "", ""},
		{there.Netns("other"), "172.31.0.1:20000", "", "172.31.0.2"}, // as its node: nobody can tell them apart
		{here.ns, "10.64.2.5:80", "172.31.0.1", "172.31.0.1"},
		{there.ns, "10.64.2.5:80", "10.64.4.0", "10.64.4.0"},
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
			here.in(t, func() error { return here.AddPod(t.Context(), p) })
			within(t, c.from, func() error {
				got, err := call(c.to)
				if want == "" && !errors.Is(err, unix.ECONNREFUSED) || want != "" && got != "db "+want {
					t.Errorf("%s from %s, open to outside %t: %q, %v, want %q", c.to, filepath.Base(c.from), open, got,
						err, want)
				}
				return nil
			})
		}
	}
}
