package netview

import (
	"net/netip"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestCheck(t *testing.T) {
	routable := state.NetTable{
		Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes: []state.NetNode{{Number: 1, MTU: 1500}, {Number: 2, HostIP: netip.MustParseAddr("10.64.2.9")}},
	}
	unroutable := routable
	unroutable.Unroutable = true
	withoutPods := unroutable
	withoutPods.Nodes = routable.Nodes[1:]

	for address, refused := range map[string]bool{
		"10.64.2.1:80": true, "[::ffff:10.64.2.1]:80": true, "10.127.0.1:80": true,
		"10.64.2.9:80": false, "10.64.4.1:80": false, "10.128.0.1:80": false, "auth.test:80": false,
	} {
		if err := CheckRoutable(&unroutable, address); (err != nil) != refused {
			t.Errorf("%s: got %v", address, err)
		}
		for _, table := range []*state.NetTable{nil, &routable, &withoutPods} {
			if err := CheckRoutable(table, address); err != nil {
				t.Errorf("%s with %+v: %v", address, table, err)
			}
		}
	}
}
