package network

import (
	"errors"
	"net/netip"
	"os/exec"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

func TestProbesFailOnlyIfTheTunnelIsBlocked(t *testing.T) {
	tier.Slow(t, "each round of probes takes a second")
	need.Program(t, "nft")
	for _, transport := range []string{"overlay", "encrypted"} {
		t.Run(transport, func(t *testing.T) {
			all := lan(t, 1500, 1500)
			if transport == "encrypted" {
				encrypt(t, all)
				all[0].in(t, func() error { // the handshake may take longer than a round of probes
					peer := all[1].cfg.Number
					for range 30 {
						if got, err := all[0].Probe(t.Context(), map[int]int{peer: 1}); err != nil || got[peer] > 0 {
							return err
						}
					}
					return errors.New("the tunnel did not come up")
				})
			}

			for _, c := range []struct {
				hook, match string
				want        int
			}{
				{"prerouting", "ip protocol icmp", 3},
				{"prerouting", "ip protocol tcp", 3},
				{"prerouting", "udp dport { 4790, 4791 }", 0},
				{"postrouting", "udp dport { 4790, 4791 }", 0},
			} {
				all[1].in(t, exec.Command("nft", "add table ip fault; delete table ip fault; add table ip fault; "+
					"add chain ip fault c { type filter hook "+c.hook+" priority -400; }; "+
					"add rule ip fault c "+c.match+" drop").Run)

				for i, m := range all {
					m.in(t, func() error {
						peer := all[1-i].cfg.Number
						got, err := m.Probe(t.Context(), map[int]int{peer: 3})
						if got[peer] != c.want {
							t.Errorf("%+v: node %d replied %d times", c, peer, got[peer])
						}
						return err
					})
				}
			}
		})
	}
}

func TestEachServicePortKeepsAnEndpointBehindADeadPath(t *testing.T) {
	cfg := Config{Range: netip.MustParsePrefix(state.DefaultPodRange), Number: 1}
	table := &state.NetTable{
		DeadPaths: []int{2}, Nodes: []state.NetNode{{Number: 2, HostIP: netip.MustParseAddr("192.0.2.2")}},
		Services: []state.NetService{{Number: 1, Endpoints: []state.Endpoint{
			{Node: 2, Slot: 1, Listen: 80, Port: 80}, {Node: 3, Slot: 1, Listen: 80, Port: 80},
			{Node: 2, Slot: 2, Listen: 81, Port: 81},
			{Node: 2, Slot: 3, Listen: 82, Port: 82}, {Node: 2, Listen: 82, Port: 82},
		}}},
	}

	services := computeDesired(cfg, table, nil).services
	for port, want := range map[int]string{80: "10.64.6.1:80", 81: "10.64.4.2:81", 82: "192.0.2.2:82"} {
		got := services[newHostPort(state.ServiceAddr(cfg.Range, 1), port)].slots
		if len(got) != 1 || got[0].String() != want {
			t.Errorf("port %d is routed to %v, want %s", port, got, want)
		}
	}
}
