package reach

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/state"
)

func tableOf(nodes int) *state.NetTable {
	t := &state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange)}
	for n := 1; n <= nodes; n++ {
		t.Nodes = append(t.Nodes, state.NetNode{Number: n, ID: fmt.Sprint("n", n), MTU: 1500})
	}
	return t
}

// run runs rounds in which lost decides on each probe, and returns what the node then reports.
func run(t *testing.T, p *Paths, table *state.NetTable, rounds int, lost func(peer int) bool) string {
	t.Helper()
	for range rounds {
		counts, replies, sent := p.Plan(table), map[int]int{}, 0
		for peer, count := range counts {
			sent += count
			for range count {
				if !lost(peer) {
					replies[peer]++
				}
			}
		}
		if sent > 128 {
			t.Fatalf("a round has %d probes", sent)
		}
		p.Record(counts, replies)
		p.Confirm(1)
	}
	return fmt.Sprint(p.Failures())
}

const nothing = "map[] map[]"

func TestOnlyHeavyLossMakesAPathDead(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	p, table := &Paths{NodeID: "n1"}, tableOf(3)
	loses := func(share float64) func(int) bool {
		return func(peer int) bool { return peer == 2 && r.Float64() < share }
	}

	for range 3600 {
		run(t, p, table, 1, loses(0.19)) // 10% in each direction
		if p.Dead() != nil {
			t.Fatal("light loss made the path dead")
		}
	}

	run(t, p, table, 25, loses(0.6))
	for range 600 {
		got, want := run(t, p, table, 1, loses(0.5)), "map[] map[n2:packets on UDP port 4790 are lost]"
		if got != want || !slices.Equal(p.Dead(), []int{2}) {
			t.Fatalf("heavy loss: avoids %v and reports %s", p.Dead(), got)
		}
	}

	if got := run(t, p, table, 3, loses(0)); got != nothing || p.Dead() != nil {
		t.Errorf("after the repair: avoids %v and reports %s", p.Dead(), got)
	}
}

func TestOnlyTheIsolatedNodeOfALargeClusterReports(t *testing.T) {
	table, p := tableOf(5000), &Paths{NodeID: "n1"}
	got := run(t, p, table, 13, func(int) bool { return true })
	if got != "map[:packets on UDP port 4790 are lost] map[]" {
		t.Errorf("the isolated node reports %s", got)
	}
	run(t, p, table, 100, func(int) bool { return true })
	if got := run(t, p, table, 3, func(int) bool { return false }); got != nothing || p.Dead() != nil {
		t.Errorf("after the repair: avoids %d nodes and reports %s", len(p.Dead()), got)
	}

	for _, known := range []state.Impairment{state.ImpairedIsolated, state.ImpairedDisconnected, state.ImpairedDown} {
		p := &Paths{NodeID: "n1"}
		p.Plan(table)
		faulty := p.neighbors[0]
		lost := func(peer int) bool { return peer == faulty }
		later := *table
		later.Impaired = map[int]state.Impairment{faulty: known}

		if got := run(t, p, table, 15, lost) + run(t, p, &later, 60, lost); got != nothing+nothing {
			t.Errorf("the peer of a node that is %s reports %s", known, got)
		}
	}

	later := *table
	later.Impaired = map[int]state.Impairment{77: state.ImpairedIsolated}
	p.Plan(&later)
	if !slices.Equal(p.Dead(), []int{77}) {
		t.Errorf("without probing the isolated node 77, its peer avoids %v", p.Dead())
	}
}

func TestFewNodesReportAFailingRoute(t *testing.T) {
	table := tableOf(100)
	table.Services = []state.NetService{{Number: 1, TCP: []state.NetPort{{Port: 5432, Listen: 80}},
		Endpoints: []state.Endpoint{{Node: 1, Slot: 1, Listen: 80, Port: 80}, {Node: 2, Slot: 1, Listen: 80, Port: 80}},
	}}

	for listening, want := range map[string]int{"": probersPerService, "10.64.4.1:80": 0} {
		dial := func(_ context.Context, addr string) (net.Conn, error) {
			if addr == listening {
				return new(net.TCPConn), nil
			}
			return nil, syscall.ECONNREFUSED
		}

		got := 0
		for _, n := range table.Nodes {
			r := Routes{NodeID: n.ID, Dial: dial}
			for range failedRounds {
				got += len(r.Probe(t.Context(), table))
			}
		}
		if got != want {
			t.Errorf("with a listener at %q: %d reports, want %d", listening, got, want)
		}
	}
}

func TestServerDoesNotSeeProbes(t *testing.T) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	r := Routes{Dial: network.DialHalfOpen}
	for range 5 { // the kernel completes the handshake if this process stalls
		if err := r.dial(t.Context(), netip.MustParseAddrPort(l.Addr().String())); err != nil {
			t.Fatal(err)
		}
		_ = l.SetDeadline(time.Now().Add(300 * time.Millisecond))
		conn, err := l.Accept()
		if err != nil {
			return
		}
		_ = conn.Close()
	}
	t.Error("the server accepted every probe")
}
