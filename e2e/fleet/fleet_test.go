package fleet

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// TestPlanCapacity checks that the nodes are valid and of mixed sizes, and that each half of the racks has capacity for
// about 1.5 times half of the allocations.
func TestPlanCapacity(t *testing.T) {
	for _, p := range []Plan{{Nodes: 100, Allocs: 2000}, {Nodes: 5000, Allocs: 1_000_000}, {Nodes: 20, Allocs: 7}} {
		capacity := [2]int{}
		sizes := map[int]bool{}
		ids := map[string]bool{}
		for i := range p.Nodes {
			n := p.Node(i)
			if err := n.Validate(); err != nil {
				t.Fatalf("node %d: %v", i, err)
			}
			ids[n.ID] = true
			sizes[n.Resources.CPU] = true
			capacity[i%2] += n.Resources.CPU / allocCPU
		}
		if len(ids) != p.Nodes {
			t.Errorf("%+v: %d IDs of %d nodes", p, len(ids), p.Nodes)
		}
		if p.Allocs > p.Nodes && len(sizes) < 5 {
			t.Errorf("%+v: nodes of %d sizes, want 5", p, len(sizes))
		}
		for half, n := range capacity {
			if n < p.Allocs*14/20 {
				t.Errorf("%+v: half %d of the racks has capacity for %d allocations", p, half, n)
			}
		}
	}
}

// TestJobsAreValid checks that every shape yields a valid job, and that constraints split the racks in half.
func TestJobsAreValid(t *testing.T) {
	for _, shape := range Shapes() {
		for i := range 2 {
			j := Job("x", shape, i, 10)
			if err := j.Validate(); err != nil {
				t.Errorf("%s: %v", shape, err)
			}
		}
	}
	even := Job("x", "constraint", 0, 1).Constraints[0].RTarget
	odd := Job("x", "constraint", 1,
		1).Constraints[0].RTarget
	if len(strings.Split(even, ",")) != Racks/2 || strings.Contains(odd, "r00") || !strings.Contains(even, "r00") {
		t.Errorf("halves of the racks: %s and %s", even, odd)
	}
	if CheckShape("round") == nil {
		t.Error("an unknown shape was accepted")
	}
}

// TestRunnerReports checks that an allocation is reported as running once, even if it is assigned again, and that
// failed and stopped allocations are reported and then removed after the acknowledgment.
func TestRunnerReports(t *testing.T) {
	r := &runner{running: map[string]bool{}, reports: make(chan struct{}, 1)}
	run := func(ids ...string) (o runtime.Orders) {
		for _, id := range ids {
			o.Run = append(o.Run, runtime.Assigned{Alloc: &state.Alloc{ID: id}})
		}
		return o
	}
	report := func(want ...string) {
		t.Helper()
		seq, reports := r.TakeReport()
		var got []string
		for _, a := range reports {
			got = append(got, a.ID+" "+a.Status)
		}
		if !slices.Equal(got, want) {
			t.Errorf("reported %v, want %v", got, want)
		}
		r.AckReport(seq)
	}
	r.Obey(run("a", "b"))
	r.Obey(run("a", "b", "c"))
	report("a running", "b running", "c running")
	report()
	r.Obey(runtime.Orders{Stop: []string{"a", "a"}, Gone: []string{"b"}})
	if !r.fail() || r.fail() {
		t.Error("the only running allocation must fail exactly once")
	}
	if got := r.Found(); !slices.Equal(got, []string{"a", "c"}) {
		t.Errorf("on the node: %v", got)
	}
	report("a complete", "c failed")
	if got := r.Found(); len(got) != 0 || r.acked != 3 {
		t.Errorf("at the end: %v on the node, %d ran", got, r.acked)
	}
}

// TestVerdictComparesServers checks that servers are equal only with the same tables at the same index.
func TestVerdictComparesServers(t *testing.T) {
	view := func(index uint64, hash string) *api.StateView {
		return &api.StateView{NodeID: "n", Index: index, Tables: []api.TableView{{Name: "allocs", Rows: 1, Hash: hash}}}
	}
	for _, tc := range []struct {
		name  string
		views []*api.StateView
		equal bool
	}{
		{"nobody", nil, false},
		{"the same", []*api.StateView{view(1, "a"), view(1, "a"), view(1, "a")}, true},
		{"another hash", []*api.StateView{view(1, "a"), view(1, "b"), view(1, "a")}, false},
		{"another index", []*api.StateView{view(1, "a"), view(2, "a")}, false},
	} {
		var v Verdict
		v.compare(tc.views)
		if v.HashesEqual != tc.equal {
			t.Errorf("%s: equal is %v, want %v (%v)", tc.name, v.HashesEqual, tc.equal, v.Differs)
		}
	}
}

// TestVerdictCounts checks that missing allocations count as lost, duplicate and undesired ones as doubled, and that
// terminal ones reserve nothing.
func TestVerdictCounts(t *testing.T) {
	var v Verdict
	live := map[slot]int{}
	reserved := map[string]state.AllocResources{}
	item := func(job string, index int, status, desired string) api.AllocListItem {
		return api.AllocListItem{JobID: job, Index: index, NodeID: "n", ClientStatus: status, DesiredStatus: desired,
			Resources: state.AllocResources{CPU: 1}}
	}
	for _, a := range []api.AllocListItem{
		item("j", 0, state.ClientRunning, state.DesiredRun), item("j", 0, state.ClientPending, state.DesiredRun),
		item("j", 1, state.ClientFailed, state.DesiredRun), item("j", 2, state.ClientRunning, state.DesiredStop),
		item("j", 3, state.ClientRunning, state.DesiredRun), item("other", 0, state.ClientRunning, state.DesiredRun),
	} {
		v.observe(a, live, reserved)
	}
	v.count(live, map[string]int{"j": 3})
	want := Verdict{Live: 3, NotRunning: 1, Lost: 2, Doubled: 3}
	if v.Live != want.Live || v.NotRunning != want.NotRunning || v.Lost != want.Lost || v.Doubled != want.Doubled {
		t.Errorf("got %+v, want %+v", v, want)
	}
	if reserved["n"].CPU != 5 {
		t.Errorf("reserved on the node: %d, want 5", reserved["n"].CPU)
	}
}
