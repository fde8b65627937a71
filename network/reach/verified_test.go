package reach

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestOnlyPeersThatHaveRespondedAreVerified(t *testing.T) {
	node := func(number int, id, site string) state.NetNode {
		ip := netip.AddrFrom4([4]byte{192, 168, 1, byte(number)})
		return state.NetNode{Number: number, ID: id, Site: site, HostIP: ip, MTU: 1500}
	}
	table := &state.NetTable{
		Index: 1, Self: 1, Nodes: []state.NetNode{node(1, "a", "home"), node(2, "b", "home"), node(3, "c", "aws")},
	}
	self, peer := &table.Nodes[0], &table.Nodes[1]

	var v Verified
	current := true
	wait := func() {}
	upgrade := func() { v = Inherit(table, self) }
	fail := func() { table.Impaired = map[int]state.Impairment{2: state.ImpairedDisconnected} }
	ready := func() { table.Impaired, current = nil, true }
	down := func() { table.Impaired = map[int]state.Impairment{2: state.ImpairedDown} }
	serve := func() { table.Services = []state.NetService{{Endpoints: []state.Endpoint{{Node: 2, Port: 80}}}} }
	nodes := table.Nodes
	grow := func() {
		for len(table.Nodes) < PendingRounds*sweptPeers {
			table.Nodes = append(table.Nodes, node(len(table.Nodes)+1, "other", "aws"))
		}
	}

	const direct, tunneled, pending, inherited = "[] [] []", "[2] [] []", "[2] [2] []", "[2] [] [2]"
	for _, step := range []struct {
		name     string
		change   func()
		rounds   int
		responds bool
		want     string
	}{
		{"first start", wait, 0, false, pending},
		{"the peer is silent", wait, PendingRounds, false, tunneled},
		{"it responds", wait, 1, true, direct},
		{"it moves", func() { peer.HostIP = peer.HostIP.Next() }, 0, false, pending},
		{"it responds there", wait, 1, true, direct},
		{"this node moves", func() { self.HostIP = self.HostIP.Next() }, 0, false, pending},
		{"the peer responds again", wait, 1, true, direct},
		{"a short silence", wait, deadScore - 1, false, direct},
		{"it lasts, although the peer is ready", wait, 1, false, pending},
		{"the peer has moved without an outage", wait, PendingRounds - deadScore, false, tunneled},
		{"it moves back", wait, 1, true, direct},
		{"the peer is carried away", fail, PendingRounds, false, direct},
		{"it is ready at the same address", ready, 0, false, pending},
		{"it stays silent", wait, PendingRounds - 1, false, pending},
		{"that is in another network", wait, 1, false, tunneled},
		{"it is carried back", wait, 1, true, direct},
		{"this node is carried away", func() { current = false }, PendingRounds, false, direct},
		{"it has the same address", ready, PendingRounds, false, tunneled},
		{"it is back", wait, 1, true, direct},
		{"the peer reboots", fail, 1, false, direct},
		{"the cluster grows", grow, 0, false, direct},
		{"the peer has not been probed yet", ready, 2*PendingRounds - 1, false, pending},
		{"it responds to its probe", wait, 1, true, direct},
		{"the sweep skips it", wait, PendingRounds, false, direct},
		{"the cluster shrinks", func() { table.Nodes = nodes }, 1, true, direct},
		{"the peer is down", down, PendingRounds, false, direct},
		{"only its pod network is down", serve, PendingRounds - 1, false, direct},
		{"it has moved in that state", wait, 1, false, tunneled},
		{"it is repaired", ready, 1, true, direct},
		{"it fails", fail, PendingRounds, false, direct},
		{"upgrade", upgrade, 0, false, inherited},
		{"the peer stays offline", wait, PendingRounds, false, inherited},
		{"it returns", func() { table.Impaired = nil }, 0, false, pending},
		{"no leader", func() { current = false }, PendingRounds, false, inherited},
		{"a new table", func() { table.Index++ }, 0, false, pending},
		{"the peer is ready", func() { current = true }, PendingRounds - 1, false, pending},
		{"it is in another network", wait, 1, false, tunneled},
		{"it fails there", fail, 1, false, tunneled},
		{"it has no pod network", func() { table.Impaired, peer.MTU = nil, 0 }, 1, false, tunneled},
		{"upgrade without a tunnel", upgrade, 1, false, direct},
		{"the servers are stopped", func() { current = false }, 1, false, direct},
		{"the peer's agent is stopped", fail, 1, false, direct},
		{"silence without a tunnel", ready, PendingRounds, false, tunneled},
		{"gossip without a tunnel", wait, 1, true, direct},
		{"carried away without a tunnel", fail, 1, false, direct},
		{"ready without a tunnel", ready, PendingRounds, false, tunneled},
		{"without sites", func() { table.Self = 0 }, 1, false, direct},
	} {
		step.change()
		for range step.rounds {
			v = v.After(table, current, func(*state.NetNode, Contact) bool { return step.responds })
		}

		marked := v.Mark(table, func(*state.NetNode, Contact) bool { return false })
		if got := fmt.Sprint(marked.Unverified, marked.Pending, marked.Inherited); got != step.want {
			t.Errorf("%s: unverified, pending and inherited nodes are %s, want %s", step.name, got, step.want)
		}
	}
}
