package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestRenamedComposeServiceIsPreparedOnItsNode(t *testing.T) {
	for _, parallel := range []int{0, 1} { // the old group is retained only in a rolling update
		w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) {
			g.Name, g.Count = g.Tasks[0].Config["image"].(string), 1
			g.Tasks[0].Config["docker_defaults"] = true
			g.Update.MaxParallel = parallel
			if parallel > 0 {
				g.Update.MaxSurge = new(0)
			}
			g.Networks = []state.Network{{Mode: "host", ReservedPorts: []state.Port{{Label: "http", Value: 8080}}}}
			if g.Name == "v1" {
				g.Constraints = []state.Constraint{{LTarget: "${node.unique.name}", Operand: "=", RTarget: "n2"}}
			}
		})

		w.deploy("v2")
		prepared := w.respond(state.PreparationStatus{Ready: true})
		if got := w.latest("web.v2[0]").NodeName; len(prepared) != 1 || got != "n2" {
			t.Errorf("max_parallel %d: got %s after %d preparations, want n2 after 1", parallel, got, len(prepared))
		}
	}
}
