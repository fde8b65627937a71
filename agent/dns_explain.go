package agent

import (
	"net/http"
	"slices"
	"strings"

	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/network/proxy"
	"github.com/drover-io/drover/state"
)

// explainName says what a name means to allocations of a namespace, as nodes with a pod network answer it.
func explainName(snap *state.Snapshot, namespace, name string) []state.NameMeaning {
	t := &state.NetTable{Range: snap.PodRange()}
	if !t.Range.IsValid() {
		return nil
	}
	for row := range snap.ServiceNames("*", "") {
		if !strings.Contains(strings.ToLower(name), strings.ToLower(row.Name)) {
			continue // every name of a service has its own in it
		}
		if s, ok := snap.NetService(row, nil); ok { // routes have no names
			t.Services = append(t.Services, s)
		}
	}
	t.Nodes = netNodes(snap)
	return edge.NewZone(t, false).Explain(name, namespace)
}

func netNodes(snap *state.Snapshot) (all []state.NetNode) {
	for row := range snap.Nodes() {
		if n, ok := row.NetNode(); ok {
			all = append(all, n)
		}
	}
	slices.SortFunc(all, func(a, b state.NetNode) int { return a.Number - b.Number })
	return all
}

// meets is the allocation that always gets a client's requests by a route, as every node finds it; "" when it may be
// any.
func meets(snap *state.Snapshot, r *state.IngressRoute, q *http.Request) string {
	row := snap.ServiceName(r.Namespace, r.ServiceName)
	if row == nil {
		return ""
	}
	s, _ := snap.NetService(row, nil)
	return proxy.Meets(&state.NetTable{Range: snap.PodRange(), Nodes: netNodes(snap)}, &s, &r.Route, q)
}
