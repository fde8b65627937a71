package edge

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/regions/gateway"
	"github.com/drover-io/drover/state"
)

// endpointChange returns a function that passes a change of one endpoint from an agent to an edge with n routes.
func endpointChange(t *testing.T, n int) func() {
	c := &child{gateway: gateway.New(nil), server: &server{}, panics: failOnPanic(t)}
	var err error
	if c.proxy, err = proxy.New(nil); err != nil {
		t.Fatal(err)
	}
	table := &state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange)}
	for i := range n {
		name := fmt.Sprintf("web%05d", i)
		table.Services = append(table.Services, state.NetService{Namespace: "default", Name: name, Number: i + 1,
			Routes: []state.Route{{Rule: "Host(`" + name + "`)"}}})
	}
	var sent, received View
	slot := 0
	change := func() {
		slot++
		s := table.Services[n/2]
		s.Endpoints = []state.Endpoint{{AllocID: "a", Node: 1, Slot: slot}}
		table, _ = table.With(&state.NetUpdate{Range: table.Range, Services: []state.NetService{s}})
		var u update
		message, err := json.Marshal(diff(sent, View{Table: table}))
		if err != nil || json.Unmarshal(message, &u) != nil {
			t.Fatalf("pass on the update: %v", err)
		}
		sent, received = View{Table: table}, received.apply(u)
		c.applyView(received)
		a, _ := c.server.snapshot.Load().zone.Answer(dns.Question{Name: "pods." + s.Name + ".", Qtype: dns.TypeA}, "")
		if want := state.PodAddr(table.Range, 1, slot); len(a.Records) != 1 ||
			!a.Records[0].(*dns.A).A.Equal(want.AsSlice()) {
			t.Fatalf("got %v, want %s", a.Records, want)
		}
	}
	change()
	return change
}

func TestEndpointChangeAllocatesNothingPerRoute(t *testing.T) {
	few, many := testing.AllocsPerRun(5, endpointChange(t, 100)), testing.AllocsPerRun(5, endpointChange(t, 2000))
	if many > few+100 {
		t.Errorf("a change takes %v allocations with 100 routes, and %v with 2,000", few, many)
	}
}
