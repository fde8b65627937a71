package edge

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

func TestRecordsAvoidDeadPaths(t *testing.T) {
	table := state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange), Services: []state.NetService{{
		Namespace: "default", Name: "web",
		Endpoints: []state.Endpoint{{Node: 1, Slot: 1}, {Index: 1, Node: 2, Slot: 1}},
	}}}

	var sent, received View
	for _, c := range []struct {
		dead []int
		name string
		want int
	}{{[]int{2}, "pods.web.", 1}, {[]int{2}, "1.web.", 1}, {[]int{1, 2}, "pods.web.", 2}, {nil, "pods.web.", 2}} {
		table.DeadPaths = c.dead
		next := View{Table: new(table)}
		sent, received = next, received.apply(diff(sent, next))

		for _, qtype := range []uint16{dns.TypeA, dns.TypeSRV} {
			got, _ := received.snapshot(nil).zone.Answer(dns.Question{Name: c.name, Qtype: qtype}, "")
			if len(got.Records) != c.want {
				t.Errorf("%+v: got %v", c, got.Records)
			}
		}
	}
}
