package netnode

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/state"
)

func TestVerifiedPeersSurviveARestart(t *testing.T) {
	cfg := TableConfig{
		NodeID: "a", File: filepath.Join(t.TempDir(), "table"), Set: func(*state.NetTable) {},
		SitePoolIP: func(id string) string { return map[string]string{"b": "192.168.1.50"}[id] },
		Logger:     hclog.NewNullLogger(),
	}
	table := OpenTable(cfg)
	table.received = &state.NetTable{}
	for i, id := range []string{"a", "b", "c", "d"} {
		n := state.NetNode{Number: i + 1, ID: id, Site: "home", HostIP: netip.MustParseAddr("192.168.1.50")}
		table.received.Nodes = append(table.received.Nodes, n)
	}

	table.publish()
	table.Verify(table.Now(), map[int]int{3: 1}, true)

	stopped, stop := context.WithCancel(t.Context())
	stop()
	table.saveLoop(stopped)
	cfg.SitePoolIP, cfg.HostIP = nil, "192.168.1.50"

	if got := fmt.Sprint(table.Now().Unverified, OpenTable(cfg).Now().Unverified); got != "[4] [4]" {
		t.Errorf("unverified nodes before and after the restart: %s, want node 4", got)
	}

	cfg.HostIP = "192.168.1.51"
	if got := OpenTable(cfg).Now().Unverified; len(got) != 3 {
		t.Errorf("unverified nodes after a restart at another address: %v, want all peers", got)
	}
}

func homeTable(peerIP string) *state.NetTable {
	return &state.NetTable{Index: 1, Nodes: []state.NetNode{
		{Number: 1, ID: "a", Site: "home", MTU: 1500, HostIP: netip.MustParseAddr("192.168.1.1")},
		{Number: 2, ID: "b", Site: "home", MTU: 1500, HostIP: netip.MustParseAddr(peerIP)},
	}}
}

// verifyWithDeadPeer reports whether the peer in a homeTable is verified after a round in which its path is dead.
func verifyWithDeadPeer(table *Table) bool {
	table.publish()
	table.Verify(table.Now(), nil, false)
	return !table.Now().Tunnels(2)
}

func TestGossipAtAFormerAddressVerifiesNothing(t *testing.T) {
	gossiped := "192.168.1.2"
	table := OpenTable(TableConfig{
		NodeID: "a", Set: func(*state.NetTable) {}, SitePoolIP: func(string) string { return gossiped },
	})
	table.received = homeTable(gossiped)
	if !verifyWithDeadPeer(table) {
		t.Fatal("a peer that gossips is not verified")
	}

	table.received = homeTable("192.168.1.3")
	for round := range 2 {
		if verifyWithDeadPeer(table) {
			t.Errorf("round %d: the new address is verified by gossip at the former one", round)
		}
	}

	gossiped = "192.168.1.3"
	if !verifyWithDeadPeer(table) {
		t.Error("a peer that gossips at its new address is not verified")
	}
}

func TestUpgradeKeepsTheAddressOfAnOfflinePeer(t *testing.T) {
	for level, want := range map[int]bool{5: true, 6: false} {
		cfg := TableConfig{NodeID: "a", File: filepath.Join(t.TempDir(), "table"), Set: func(*state.NetTable) {}}
		if err := writeTable(cfg.File, tableFile{Table: homeTable("192.168.1.2"), Level: level}); err != nil {
			t.Fatal(err)
		}

		table := OpenTable(cfg)
		if verifyWithDeadPeer(table) {
			t.Errorf("with a cache of level %d, traffic goes to the peer's address", level)
		}
		if got := len(table.Now().Inherited) > 0; got != want {
			t.Errorf("with a cache of level %d, templates keep the peer's address: %t", level, got)
		}
	}
}

func TestFirstSiteKeepsTheAddressOfAnOfflinePeer(t *testing.T) {
	table := OpenTable(TableConfig{NodeID: "a", Set: func(*state.NetTable) {}})
	table.received = homeTable("192.168.1.2")
	table.received.Nodes[0].Site, table.received.Nodes[1].Site = "", ""
	table.publish()

	table.received = homeTable("192.168.1.2")
	if verifyWithDeadPeer(table) || len(table.Now().Inherited) != 1 {
		t.Errorf("the peer is not inherited: %+v", table.Now())
	}
}
