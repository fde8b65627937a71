package runtime

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestHostAddressesInOtherSites(t *testing.T) {
	table := &state.NetTable{
		Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes: []state.NetNode{{Number: 1, Site: "house", HostIP: netip.MustParseAddr("192.168.1.50")}, {Number: 2}},
		Services: []state.NetService{{
			Name:      "web",
			Endpoints: []state.Endpoint{{Node: 1, Port: 80}, {Node: 1, Slot: 1, Port: 81, HostPort: 91, Details: 1}},
			Catalog:   &state.NetCatalog{Details: []state.InstanceDetails{{}, {Address: "192.168.1.50"}}},
		}},
	}

	for self, want := range map[int]string{1: "192.168.1.50:80 192.168.1.50:91 ", 2: "10.64.2.0:80 10.64.2.0:91 "} {
		got := ""
		for _, i := range (templateCatalog{Table: table.SeenFrom(self)}).Instances("web") {
			got += fmt.Sprintf("%s:%d ", i.Address, i.Port)
		}
		if got != want {
			t.Errorf("node %d lists %q, want %q", self, got, want)
		}
	}
}

func TestNodeWithoutPodNetworkListsNoPodAddresses(t *testing.T) {
	c := templateCatalog{Table: &state.NetTable{
		Range: netip.MustParsePrefix(state.DefaultPodRange), Self: 1, Unroutable: true,
		Nodes: []state.NetNode{
			{Number: 1, Site: "house", HostIP: netip.MustParseAddr("192.168.1.50")},
			{Number: 2, Site: "office", HostIP: netip.MustParseAddr("192.168.1.50")},
		},
		Services: []state.NetService{{
			Name: "web",
			Endpoints: []state.Endpoint{
				{Node: 1, Port: 80}, {Node: 1, Slot: 1, Port: 81},
				{Node: 1, Slot: 2, Port: 82, HostPort: 92, Details: 1},
				{Node: 2, Port: 83}, {Node: 2, Slot: 1, Port: 84, Details: 1},
				{Node: 2, Slot: 2, Port: 85, HostPort: 95, Details: 2},
			},
			Catalog: &state.NetCatalog{
				Details: []state.InstanceDetails{{}, {Address: "192.168.1.50"}, {Address: "web.test"}},
			},
		}},
	}}

	got := ""
	for _, i := range c.Instances("web") {
		got += fmt.Sprintf("%s:%d ", i.Address, i.Port)
	}
	if want := "192.168.1.50:80 192.168.1.50:92 web.test:95 "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if nodes := c.Nodes(""); len(nodes) != 1 || nodes[0].Address != "192.168.1.50" {
		t.Errorf("got the nodes %v", nodes)
	}
}
