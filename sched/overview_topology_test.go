package sched

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/health"
	"github.com/drover-io/drover/state"
)

func TestTopology(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1")
	w.node("n2", func(n *state.Node) { n.Datacenter, n.NodeClass = "dc2", "big" })
	w.node("n3")
	w.register(job("web", func(j *state.Job) {
		j.Constraints = []state.Constraint{{Operand: state.OperandDistinctHosts, RTarget: "true"}}
		j.TaskGroups[0].Count = 2
	}))
	w.converge()
	w.report(w.latest("web.web[0]"), state.ClientRunning)
	w.must(state.SetEligibility{NodeID: "n3", Eligibility: state.NodeIneligible, Time: w.now})
	w.status("n2", state.NodeStatusDisconnected)

	got := health.Topology(w.snap(), w.now)
	want := &state.Topology{
		Index: w.snap().Index(), Words: []string{"running", "dc1", "default", "", "ready", "silent", "dc2", "big",
			"disconnected", "ineligible"},
		Jobs: []state.JobRef{{Namespace: "default", ID: "web"}},
		Nodes: state.TopologyNodes{
			ID: []string{"n1", "n2", "n3"}, Name: []string{"n1", "n2", "n3"}, Datacenter: []int{1, 6, 1},
			Pool: []int{2, 2, 2}, Class: []int{3, 7, 3}, State: []int{4, 8, 9}, CPU: []int{4000, 4000, 4000},
			FreeCPU: []int{3900, 3900, 4000}, MemoryMB: []int{4096, 4096, 4096}, FreeMB: []int{3796, 3796, 4096},
			Allocs: []int{1, 1, 0},
		},
		Allocs: state.TopologyAllocs{Job: []int{0, 0}, State: []int{0, 5}, MemoryMB: []int{300, 300}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// BenchmarkTopology reads 5,000 nodes and 100,000 allocations.
func BenchmarkTopology(b *testing.B) {
	w := busyFleet(b)
	for b.Loop() {
		health.Topology(w.snap(), w.now)
	}
}
