package state

import (
	"math/rand/v2"
	"net/netip"
	"testing"
)

// randomTable returns a table with a random subset of ten nodes and services.
func randomTable(r *rand.Rand) *NetUpdate {
	u := &NetUpdate{Whole: true, Range: netip.MustParsePrefix(DefaultPodRange)}
	for i := range 10 {
		if r.IntN(3) > 0 {
			n := NetNode{Number: i + 1, MTU: 1400 + r.IntN(2), HostIP: netip.MustParseAddr("10.0.0.1")}
			u.Nodes = append(u.Nodes, n)
		}
		if r.IntN(3) > 0 {
			u.Services = append(u.Services, NetService{Namespace: "default", Name: string(rune('a' + i)), Number: i + 1,
				Endpoints: make([]Endpoint, r.IntN(3))})
		}
	}
	return u
}

// TestNetTableUpdates checks that applying an update yields the target table and its digest.
func TestNetTableUpdates(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	have, _ := (*NetTable)(nil).With(randomTable(r))
	for range 500 {
		whole := randomTable(r)
		want, _ := have.With(whole)
		u := &NetUpdate{Range: whole.Range, Digest: want.Digest}
		for i := range want.Nodes {
			if old := have.Node(want.Nodes[i].Number); old == nil || *old != want.Nodes[i] {
				u.Nodes = append(u.Nodes, want.Nodes[i])
			}
		}
		for i := range want.Services {
			if old := have.Service(want.Services[i].Key()); old == nil || !old.Equal(&want.Services[i]) {
				u.Services = append(u.Services, want.Services[i])
			}
		}
		for i := range have.Nodes {
			if want.Node(have.Nodes[i].Number) == nil {
				u.GoneNodes = append(u.GoneNodes, have.Nodes[i].Number)
			}
		}
		for i := range have.Services {
			if want.Service(have.Services[i].Key()) == nil {
				u.GoneServices = append(u.GoneServices, have.Services[i].Key())
			}
		}
		got, same := have.With(u)
		if !same || len(got.Nodes) != len(want.Nodes) || len(got.Services) != len(want.Services) {
			t.Fatalf("with %+v\nhave %+v\nwant %+v", u, got, want)
		}
		u.Digest++
		if _, same := have.With(u); same {
			t.Fatal("an update with a wrong digest was accepted")
		}
		have = got
	}
}

// TestNetTableWithout checks that only endpoints on the given nodes are removed, and that the original table is
// unchanged.
func TestNetTableWithout(t *testing.T) {
	table, _ := (*NetTable)(nil).With(&NetUpdate{Index: 7, Whole: true, Services: []NetService{{
		Namespace: "default", Name: "web", Number: 1, Endpoints: []Endpoint{{Node: 1}, {Node: 2}}}}})
	if got := table.Without([]int{1}); len(got.Services[0].Endpoints) != 1 || len(table.Services[0].Endpoints) != 2 {
		t.Errorf("without node 1: %+v, before %+v", got, table)
	}
}
