package edge

import (
	"net/netip"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestHostAddressesInOtherSites(t *testing.T) {
	table := &state.NetTable{
		Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes: []state.NetNode{{Number: 1, Site: "house", HostIP: netip.MustParseAddr("192.168.1.50")}, {Number: 2}},
	}

	for _, c := range []struct {
		self   int
		direct bool
		want   string
	}{{1, false, "192.168.1.50"}, {2, false, "10.64.2.0"}, {2, true, "invalid IP"}} {
		received := View{}.apply(diff(View{}, View{Table: table.SeenFrom(c.self), Direct: c.direct}))
		if got := received.snapshot(nil).zone.addr(state.Endpoint{Node: 1}); got.String() != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
