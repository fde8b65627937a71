package pools_test

import (
	"testing"

	"github.com/drover-io/drover/internal/health/nodeattr"
	"github.com/drover-io/drover/state"
)

// newUpdateWorld runs a singleton with a replicated volume on node a, and returns a function that updates it.
func newUpdateWorld(t *testing.T, strategy string) (w *world, update func()) {
	w = newWorld(t)
	prepares := func(n *state.Node) { n.Attributes[nodeattr.Prepares] = "true" }
	register := func(image string) {
		j := w.job("db", `singleton = true; update { `+strategy+` }
			volume "v" {; source = "pg"; capacity = 100; replicas = 1; failover_after = "0s"; }`)
		j.TaskGroups[0].Tasks[0].Config = map[string]any{"image": image}
		w.must(state.RegisterJob{Job: j, Time: w.now})
	}

	w.join("a", prepares)
	register("v0")
	w.settle()
	w.join("b", prepares)
	w.settle()
	return w, func() { register("v1") }
}

// answerPreparations reports a status for the preparations of db, and for those that follow from that.
func (w *world) answerPreparations(status state.PreparationStatus) {
	w.settle()
	for range 3 {
		for _, p := range w.snap().Preparations(w.snap().Job("default", "db")) {
			if !w.nodes[p.NodeID].dead {
				all := map[string]state.PreparationStatus{p.ID: status}
				w.must(state.ReportPreparations{NodeID: p.NodeID, Status: all, Time: w.now})
			}
		}
		w.settle()
	}
}

func (w *world) wantVersionOn(name string, version uint64) {
	w.t.Helper()
	for _, a := range w.nodes[name].running {
		if a.JobVersion == version {
			return
		}
	}
	w.t.Fatalf("version %d does not run on %s: %s", version, name, w.describe())
}

func TestRelocationStartsNoUnpreparedVersion(t *testing.T) {
	drain := func(w *world) { w.drain("a") }
	for name, c := range map[string]struct {
		strategy, node string
		relocate       func(*world)
		atOnce         bool // before there is a preparation
	}{
		"drain":              {node: "b", relocate: drain},
		"update in a drain":  {node: "b", relocate: drain, atOnce: true},
		"move":               {node: "b", relocate: func(w *world) { w.must(w.move("pg", "b")) }},
		"failover":           {node: "b", relocate: func(w *world) { w.kill("a") }},
		"recreate":           {node: "b", relocate: drain, strategy: "recreate = true"},
		"without deployment": {node: "a", relocate: drain, strategy: "max_parallel = 0"},

		"failover without deployment": {
			node: "b", relocate: func(w *world) { w.kill("a") }, strategy: "max_parallel = 0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			refused := state.PreparationStatus{Error: "no such image"}
			w, update := newUpdateWorld(t, c.strategy)
			update()
			if !c.atOnce {
				w.answerPreparations(refused)
			}

			c.relocate(w)
			w.answerPreparations(refused)
			w.wantVersionOn(c.node, 0)

			w.answerPreparations(state.PreparationStatus{Ready: true})
			w.wantVersionOn("b", 1)
		})
	}
}
