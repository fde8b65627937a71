package poolplan

import (
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestNoWarningAboutRemovedReplicas(t *testing.T) {
	for stated, warns := range map[int]bool{0: true, 1: false} { // with 0, an operator has added the replica
		c := statetest.New(t)
		g := c.Job.TaskGroups[0]
		r := g.Volumes["data"]
		next := *c.Job
		next.TaskGroups = []state.TaskGroup{
			{Name: g.Name, Count: 1, Tasks: g.Tasks, Volumes: map[string]state.VolumeRequest{"data": r}},
		}
		r.Replicas = stated
		g.Volumes["data"] = r

		if got := Warnings(c.Snapshot(), &next); (len(got) > 0) != warns {
			t.Errorf("after replicas = %d, the warnings are %q", stated, got)
		}
	}
}
