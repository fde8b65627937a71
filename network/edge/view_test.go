package edge

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// drawView generates a view with few services, so that two views are likely to have some in common.
func drawView(t *rapid.T) View {
	v := View{Direct: rapid.Bool().Draw(t, "direct")}
	if rapid.Bool().Draw(t, "pods") {
		v.Pods = map[netip.Addr]string{netip.MustParseAddr("10.64.2.1"): "prod"}
	}
	if rapid.IntRange(0, 9).Draw(t, "table") == 0 {
		return v
	}
	v.Table = &state.NetTable{Index: rapid.Uint64().Draw(t, "index"), Range: testTable().Range}
	for i := range rapid.IntRange(0, 2).Draw(t, "nodes") {
		v.Table.Nodes = append(v.Table.Nodes, state.NetNode{Number: i + 1, HostIP: netip.MustParseAddr("192.0.2.1")})
	}
	for i := range 4 {
		if !rapid.Bool().Draw(t, "there") {
			continue
		}
		s := state.NetService{Namespace: fmt.Sprint("n", i/2), Name: fmt.Sprint("s", i), Number: i + 1,
			Sticky: rapid.Bool().Draw(t, "sticky")}
		for j := range rapid.IntRange(0, 2).Draw(t, "endpoints") {
			s.Endpoints = append(s.Endpoints, state.Endpoint{Index: j, Weight: rapid.IntRange(0, 1).Draw(t, "weight")})
		}
		v.Table.Services = append(v.Table.Services, s)
	}
	return v
}

func TestDiffAndApplyRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		prev, next := drawView(t), drawView(t)
		encoded, err := json.Marshal(diff(prev, next))
		if err != nil {
			t.Fatal(err)
		}
		var c update
		if err := json.Unmarshal(encoded, &c); err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(next, prev.apply(c), cmp.AllowUnexported(View{}),
			cmp.Comparer(func(a, b netip.Addr) bool { return a == b }),
			cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); d != "" {
			t.Fatalf("the view after %s differs (-want +got):\n%s", encoded, d)
		}
	})
}

func TestDiffOmitsUnchangedServices(t *testing.T) {
	prev := View{Table: testTable()}
	next := View{Table: testTable()}
	idle := next.Table.Service(state.ServiceKey{Namespace: "default", Name: "idle"})
	idle.Endpoints = slices.Clone(next.Table.Services[0].Endpoints)
	encoded, err := json.Marshal(diff(prev, next))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(encoded), "cache") || !strings.Contains(string(encoded), "idle") {
		t.Errorf("only the service idle has changed, but the update is %s", encoded)
	}
}
