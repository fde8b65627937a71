package sched

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestVolumesThatAreMountedTogetherStartOnOneNode(t *testing.T) {
	prefers := func(node string, volumes ...string) *state.Job {
		j := poolJob(0, volumes...)
		j.Affinities = []state.Affinity{{LTarget: "${node.unique.name}", Operand: "=", RTarget: node, Weight: 100}}
		return j
	}
	requires := func(node string, volumes ...string) *state.Job {
		j := poolJob(0, volumes...)
		j.Constraints = []state.Constraint{{LTarget: "${node.unique.name}", Operand: "=", RTarget: node}}
		return j
	}

	for name, c := range map[string]struct {
		jobs           []*state.Job
		running, nodes int
	}{
		"pair":       {[]*state.Job{prefers("a", "x"), prefers("b", "y"), prefers("c", "x", "y")}, 3, 1},
		"constraint": {[]*state.Job{prefers("a", "x"), prefers("b", "y"), requires("c", "x", "y")}, 3, 1},
		"impossible": {[]*state.Job{requires("a", "x"), requires("b", "y"), prefers("c", "x", "y")}, 2, 2},
		"unrelated":  {[]*state.Job{prefers("a", "x"), prefers("b", "y")}, 2, 2},
		"chain": {
			[]*state.Job{prefers("a", "x"), prefers("b", "z"), prefers("c", "x", "y"), prefers("c", "y", "z")}, 4, 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := restoreWorld{newWorld(t, Options{})}
			w.join("a", "b", "c")
			for i, j := range c.jobs {
				j.ID = fmt.Sprint("job", i)
				w.register(j)
			}
			w.wantRunning(c.running)

			nodes := map[string]bool{}
			for v := range w.snap().Volumes() {
				nodes[v.NodeID] = true
			}
			if len(nodes) != c.nodes {
				t.Errorf("the volumes are on %v, want %d nodes", nodes, c.nodes)
			}
		})
	}
}
