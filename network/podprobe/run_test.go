package podprobe

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestPeers(t *testing.T) {
	table := &state.NetTable{
		Range: netip.MustParsePrefix("10.64.0.0/10"),
		Impaired: map[int]state.Impairment{
			4: state.ImpairedDown, 5: state.ImpairedDisconnected, 6: state.ImpairedIsolated,
		},
		Services: []state.NetService{{Endpoints: []state.Endpoint{{Node: 2, Slot: 1}, {Node: 2, Slot: 2}, {Node: 3}}}},
	}
	for number := 1; number <= 7; number++ {
		name := fmt.Sprint("m", number)
		table.Nodes = append(table.Nodes, state.NetNode{Number: number, ID: name, Name: name, MTU: 1500})
	}
	table.Nodes[6].MTU = 0

	for name, c := range map[string]struct {
		pods    []Pod
		blocked []string // network namespaces and addresses
		want    []string
	}{
		"healthy": {
			pods: []Pod{{NetNS: "a"}, {NetNS: "b"}},
			want: []string{"m2 a>10.64.4.1 <nil>", "m3 a>10.64.7.255 <nil>", "m6 a>10.64.13.255 <nil>"},
		},
		"one pod has its own firewall": {
			pods: []Pod{{NetNS: "a"}, {NetNS: "b"}}, blocked: []string{"a"},
			want: []string{"m2 b>10.64.4.2 <nil>", "m3 b>10.64.7.255 <nil>", "m6 b>10.64.13.255 <nil>"},
		},
		"a node drops the traffic to its pods": {
			pods: []Pod{{NetNS: "a"}}, blocked: []string{"10.64.4.1", "10.64.4.2"},
			want: []string{"m2 a>10.64.4.2 no response", "m3 a>10.64.7.255 <nil>", "m6 a>10.64.13.255 <nil>"},
		},
	} {
		p := Prober{Connect: func(_ context.Context, netNS string, to netip.Addr) error {
			if slices.Contains(c.blocked, netNS) || slices.Contains(c.blocked, to.String()) {
				return errNoResponse
			}
			return nil
		}}

		var got []string
		for _, r := range p.Peers(t.Context(), c.pods, table, "m1") {
			got = append(got, fmt.Sprintf("%s %s>%s %v", r.Node, r.From.NetNS, r.To, r.Err))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
