package state

import (
	"fmt"
	"testing"
)

func TestRenameOfScaledGroup(t *testing.T) {
	for _, c := range []struct {
		level, scaled int
		want          string
	}{
		{4, 5, "2 []"},
		{5, 5, "5 [{old 0 5 [new] true}]"},
	} {
		h := newTestStore(t)
		h.must(RaiseLevel{Term: testTerm, Level: c.level})
		version := func(group string, update UpdateStrategy) *Job {
			j := testJob("web", 2)
			g := &j.TaskGroups[0]
			g.Name, g.Update, g.Scaling = group, update, &Scaling{Min: 1, Max: 9}
			return h.job(j)
		}
		version("old", UpdateStrategy{MaxParallel: 1})
		h.must(ScaleGroup{Namespace: "default", JobID: "web", Group: "old", From: 2, To: c.scaled, By: ScaledByUser})

		j := version("new", defaultUpdate(1))
		if got := fmt.Sprint(j.TaskGroups[0].Count, j.Predecessors()); got != c.want {
			t.Errorf("level %d: got %s, want %s", c.level, got, c.want)
		}
		if got := version("old", defaultUpdate(1)).TaskGroups[0].Count; c.level == 5 && got != c.scaled {
			t.Errorf("the count after a rollback is %d, want %d", got, c.scaled)
		}
	}
}
