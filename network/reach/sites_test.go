package reach

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// homeTable has nodes 1 and 2 at home, the relay 3, and many outbound-only nodes in the default site.
func homeTable() *state.NetTable {
	t := tableOf(200)
	t.Nodes[0].Site, t.Nodes[1].Site = "home", "home"
	t.Nodes[2].Public, t.Relays = netip.MustParseAddr("203.0.113.7"), map[string]int{"/home": 3}
	return t.SeenFrom(1)
}

func TestDeadRelayIsReportedEarly(t *testing.T) {
	p, table := &Paths{NodeID: "n1"}, homeTable()
	table.Impaired = map[int]state.Impairment{3: state.ImpairedDisconnected}
	got := run(t, p, table, 7, table.Remote)
	if got != "map[] map[n3:packets on UDP port 4791 are lost]" || slices.Contains(p.Dead(), 2) {
		t.Errorf("avoids %v and reports %s", p.Dead(), got)
	}
}

func TestRelayedPathIsReportedEarly(t *testing.T) {
	got := run(t, &Paths{NodeID: "n1"}, homeTable(), 9, func(peer int) bool { return peer > 3 })
	if got == nothing || strings.Contains(got, "n3:") {
		t.Errorf("reports %s", got)
	}
}

func TestSiteWithoutRelayIsAvoidedImmediately(t *testing.T) {
	p, table := &Paths{NodeID: "n1"}, homeTable()
	table.Relays = nil
	p.Plan(table)
	if dead := p.Dead(); len(dead) != 197 || dead[0] != 4 {
		t.Errorf("avoids %v", dead)
	}
}
