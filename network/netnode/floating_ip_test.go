package netnode

import (
	"context"
	"net"
	"net/netip"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestFloatingIPIsNotAcquiredByATableFromBeforeAMove(t *testing.T) {
	floating := netip.MustParseAddr("192.0.2.100")
	self := state.NetNode{ID: "n", HostIP: netip.MustParseAddr("192.0.2.1"), Holds: floating}
	table := &Table{current: &state.NetTable{Nodes: []state.NetNode{self}}}

	for ip, want := range map[string]bool{"192.0.2.1": true, "192.0.2.2": false} {
		h := floatingIPHolder{cfg: FloatingIPConfig{Addr: floating, NodeID: "n", HostIP: ip, Table: table}}
		if got := h.isAssigned(); got != want {
			t.Errorf("at %s: acquires the address: %t, want %t", ip, got, want)
		}

		h.holds = true
		if !h.isAssigned() {
			t.Errorf("at %s: releases the address without a successor", ip)
		}
	}
}

func TestHolderWithoutItsOwnAddressIsIsolated(t *testing.T) {
	dial := func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		return near, far.Close()
	}
	h := &floatingIPHolder{cfg: FloatingIPConfig{Table: &Table{cfg: TableConfig{Dial: dial}}}}
	h.cfg.Site = func() string { return "" }
	h.cfg.Members = func() []api.Member { return []api.Member{{ID: "other", Server: true, PeerAddr: "192.0.2.2:4647"}} }

	for ip, want := range map[string]bool{"127.0.0.1": false, "203.0.113.1": true} {
		h.cfg.HostIP = ip
		if got := h.isIsolated(t.Context()); got != want {
			t.Errorf("at %s: got %t, want %t", ip, got, want)
		}
	}
}
