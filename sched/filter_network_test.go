package sched

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestAddressesExhausted(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a", func(n *state.Node) {
		n.MTU = 1500
		n.Resources.CPU = 1 << 20
		n.Resources.MemoryMB = 1 << 20
		n.Resources.DiskMB = 1 << 20
	})
	w.register(job("web", func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Count = state.MaxSlot + 1
		g.Networks = []state.Network{{Mode: state.NetworkBridge}}
		g.Tasks[0].Resources = state.Resources{CPU: 1, MemoryMB: 10}
	}))
	w.converge()
	got := formatExplanation(Explain(w.snap(), "default", "web", w.now))
	if !slices.Contains(got, "  1 nodes: network: all 510 allocation IP addresses are in use") {
		t.Errorf("got %q", got)
	}
}
