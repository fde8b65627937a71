package catalog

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
		for _, i := range (Catalog{Table: table.SeenFrom(self)}).Instances("web") {
			got += fmt.Sprintf("%s:%d ", i.Address, i.Port)
		}
		if got != want {
			t.Errorf("node %d lists %q, want %q", self, got, want)
		}
	}
}
