package proxy

import (
	"net/netip"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestRoutesAvoidDeadPaths(t *testing.T) {
	p, err := New(nil)
	if err != nil {
		t.Fatal(err)
	}
	table := state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange), Services: []state.NetService{{
		Routes:    []state.Route{{Rule: "Host(`all`)"}, {Rule: "Host(`tagged`)", Tags: "x"}},
		Endpoints: []state.Endpoint{{Node: 1, Slot: 1, Port: 80}, {Node: 2, Slot: 1, Port: 80, Tags: "x"}},
	}}}

	for _, dead := range [][]int{nil, {2}, {1, 2}, {2}, nil} {
		table.DeadPaths = dead
		if err := p.Set(new(table)); err != nil {
			t.Fatal(err)
		}

		routes := p.table.Load().services[state.ServiceKey{}].routes
		if got, want := routes[0].hasBackend("10.64.4.1:80"), len(dead) != 1; got != want {
			t.Errorf("dead paths %v: node 2 is used: %t, want %t", dead, got, want)
		}
		if !routes[1].hasBackend("10.64.4.1:80") {
			t.Errorf("dead paths %v: a route has lost its only backend", dead)
		}
	}
}
