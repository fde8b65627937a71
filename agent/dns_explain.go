package agent

import (
	"net/http"
	"slices"
	"strings"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/state"
)

// explainName returns how nodes with a pod network resolve a DNS name for allocations in a namespace.
func explainName(snap *state.Snapshot, namespace, name string) []state.NameMeaning {
	t := &state.NetTable{Range: snap.PodRange()}
	if !t.Range.IsValid() {
		return nil
	}
	for row := range snap.ServiceNames("*", "") {
		if !strings.Contains(strings.ToLower(name), strings.ToLower(row.Name)) {
			continue // every DNS name of a service contains the service name
		}
		if s, ok := snap.NetService(row, nil); ok { // routes do not affect DNS names
			t.Services = append(t.Services, s)
		}
	}
	t.Nodes, t.Isolation = netNodes(snap), snap.NetIsolation()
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

// stickyBackend returns the allocation to which every node routes a client's request, or "" if any allocation may
// receive it.
func stickyBackend(snap *state.Snapshot, r *state.IngressRoute, q *http.Request) string {
	row := snap.ServiceName(r.Namespace, r.ServiceName)
	if row == nil {
		return ""
	}
	s, _ := snap.NetService(row, nil)
	return proxy.Meets(&state.NetTable{Range: snap.PodRange(), Nodes: netNodes(snap)}, &s, &r.Route, q)
}
