package netnode

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/state"
)

func TestRoutableEndpoints(t *testing.T) {
	pod, nearHost, farHost := state.Endpoint{Node: 2, Slot: 1}, state.Endpoint{Node: 2}, state.Endpoint{Node: 3}
	all := []state.Endpoint{pod, nearHost, farHost}
	table := &state.NetTable{
		Range: netip.MustParsePrefix("240.0.0.0/10"), Self: 1,
		Nodes:    []state.NetNode{{Number: 1, Site: "a"}, {Number: 2, Site: "a"}, {Number: 3, Site: "b"}},
		Services: []state.NetService{{Endpoints: slices.Clone(all), OnDemand: true}},
	}

	for _, c := range []struct {
		name string
		pods *Pods
		want []state.Endpoint
	}{
		{"no pod network", &Pods{}, []state.Endpoint{nearHost}},
		{"an open pod network", &Pods{net: &network.Network{}}, all},
		{"the routed transport", &Pods{cfg: network.Config{Routed: true}}, all},
		{"routed with an overlap", &Pods{cfg: network.Config{Routed: true}, overlaps: true}, all[1:2]},
	} {
		if got := c.pods.Routable(table).Services[0].Endpoints; !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}

	table.Settings.Encryption = state.EncryptionRequired
	routed := &Pods{cfg: network.Config{Routed: true}}
	if s := routed.Routable(table).Services[0]; len(s.Endpoints) != 1 || s.OnDemand {
		t.Errorf("routed although encryption is required: %+v", s)
	}
}
