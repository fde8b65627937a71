package sched

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

func replicas(n int) func(*state.Job) { return func(j *state.Job) { j.TaskGroups[0].Count = n } }

// settle runs the scheduler and lets nodes report until all replacements are complete.
func (w *world) settle() {
	for range 6 {
		w.converge()
		w.syncNodes()
	}
}

func (w *world) planRebalance(opts Options) *state.RebalancePlan {
	return opts.PlanRebalance(w.snap(), func(*state.Job) bool { return true }, w.now)
}

func describeRebalance(p *state.RebalancePlan) (out []string) {
	for _, m := range p.Moves {
		out = append(out, fmt.Sprintf("%s %s to %s: %s", m.JobID, m.FromName, m.ToName, m.Reason))
	}
	for _, s := range p.Skipped {
		out = append(out, fmt.Sprintf("%s stays: %s", s.JobID, s.Reason))
	}
	return out
}

func TestPlanRebalance(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1")
	w.register(job("web", replicas(3)))
	w.register(job("single"))
	w.register(job("sum", replicas(2), func(j *state.Job) { j.Type = state.JobTypeBatch }))
	w.register(job("db", replicas(2), func(j *state.Job) { j.TaskGroups[0].EphemeralDisk.Sticky = true }))
	w.register(job("fast", func(j *state.Job) {
		j.Affinities = []state.Affinity{{LTarget: "${meta.disk}", Operand: "=", RTarget: "ssd", Weight: 50}}
	}))
	w.register(job("sick", replicas(2)))
	w.settle()
	w.reportHealth(w.latest("sick.sick[0]"), state.ClientRunning, state.HealthUnhealthy)
	w.node("n2")
	w.node("n3", func(n *state.Node) { n.Meta = map[string]string{"disk": "ssd"} })

	plan := w.planRebalance(Options{})
	want := []string{
		"fast n1 to n3: matches the job's affinities better",
		"web n1 to n3: fewer replicas share a node", "web n1 to n2: fewer replicas share a node",
		"db stays: it has local data", "sick stays: not all its allocations are healthy",
	}
	if diff := cmp.Diff(want, describeRebalance(plan)); diff != "" || !plan.BinPacked {
		t.Errorf("BinPacked = %v (-want +got):\n%s", plan.BinPacked, diff)
	}
}

func TestRebalanceEvensOutLoadOnlyWithSpreadAlgorithm(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1", func(n *state.Node) { n.Resources.MemoryMB = 4000 })
	for i := range 4 {
		w.register(job(fmt.Sprint("j", i), func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 900 }))
	}
	w.settle()
	w.node("n2", func(n *state.Node) { n.Resources.MemoryMB = 4000 })
	if got := describeRebalance(w.planRebalance(Options{})); len(got) > 0 {
		t.Errorf("bin packing: got %q, want no moves", got)
	}
	want := []string{"j0 n1 to n2: evens out the load", "j1 n1 to n2: evens out the load"}
	if diff := cmp.Diff(want, describeRebalance(w.planRebalance(Options{Algorithm: Spread}))); diff != "" {
		t.Errorf("spread (-want +got):\n%s", diff)
	}
}

// Bin packing favors the node of the old allocation while that still runs, so its replacement would start there.
func TestRebalanceOmitsMoveToSameNode(t *testing.T) {
	w := newWorld(t, Options{})
	inZone := func(zone string) func(*state.Node) {
		return func(n *state.Node) { n.Meta = map[string]string{"zone": zone} }
	}
	w.node("old", inZone("a"))
	w.register(job("j0", replicas(3), func(j *state.Job) {
		j.Spreads = []state.Spread{{Attribute: "${meta.zone}", Weight: 50}}
	}))
	w.register(job("j1", replicas(3)))
	w.register(job("j2", replicas(3)))
	w.settle()
	w.node("new0", inZone("b"))
	w.node("new1", inZone("b"))
	w.rebalanceAll(Options{}, 9)
}

// rebalanceAll performs the first move of each plan, until there is none.
func (w *world) rebalanceAll(opts Options, allocs int) {
	var history []string
	for plan := w.planRebalance(opts); len(plan.Moves) > 0; plan = w.planRebalance(opts) {
		move := plan.Moves[0]
		if history = append(history, describeRebalance(plan)[0]); len(history) > 2*allocs {
			w.t.Fatalf("rebalancing does not end:\n%s", strings.Join(history, "\n"))
		}
		w.must(state.StopAlloc{AllocID: move.AllocID, Time: w.now})
		w.settle()
		if a := w.latest(move.Name); a.ID == move.AllocID || a.NodeID == move.FromID {
			w.t.Fatalf("after %q, the allocation is on %s", history, a.NodeName)
		}
	}
}

// TestRebalanceConverges checks that each move takes an allocation off its node, and that repeated rebalancing ends.
func TestRebalanceConverges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		opts := Options{Algorithm: rapid.SampledFrom([]Algorithm{BinPack, Spread}).Draw(t, "algorithm")}
		w := newWorld(t, opts)
		addNodes := func(prefix string) {
			for i := range rapid.IntRange(1, 2).Draw(t, "nodes") {
				dc := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "datacenter")
				w.node(fmt.Sprint(prefix, i), func(n *state.Node) { n.Meta = map[string]string{"zone": dc} })
			}
		}
		addNodes("old")
		allocs := 0
		for i := range rapid.IntRange(1, 3).Draw(t, "jobs") {
			j := job(fmt.Sprint("j", i), replicas(rapid.IntRange(1, 4).Draw(t, "count")))
			if rapid.Bool().Draw(t, "spread") {
				j.Spreads = []state.Spread{{Attribute: "${meta.zone}", Weight: 50}}
			}
			allocs += j.TaskGroups[0].Count
			w.register(j)
		}
		w.settle()
		addNodes("new")
		w.rebalanceAll(opts, allocs)
	})
}
