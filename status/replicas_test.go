package status

import (
	"reflect"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestAbandonedReplacementsDoNotHideAnAllocation(t *testing.T) {
	for _, jobType := range []string{state.JobTypeService, state.JobTypeSystem} {
		for name, change := range map[string]statetest.Change{
			"ready":       statetest.Running,
			"unreachable": statetest.Disconnected("a"),
			"unhealthy": func(c *statetest.Cluster) {
				c.Alloc.ClientStatus, c.Alloc.Health = state.ClientPending, state.HealthUnhealthy
			},
		} {
			c := statetest.New(t, statetest.Stateless, change)
			c.Job.Type, c.Alloc.JobType = jobType, jobType
			want := OfJob(c.Snapshot(), c.Job)

			failed, stopped := c.AddAlloc(c.Job, "a"), c.AddAlloc(c.Job, "a")
			failed.ClientStatus, failed.NextAllocation = state.ClientFailed, stopped.ID
			stopped.ClientStatus, stopped.DesiredStatus = state.ClientComplete, state.DesiredStop

			if got := OfJob(c.Snapshot(), c.Job); !reflect.DeepEqual(got, want) || got.Wanted != 1 {
				t.Errorf("%s job, %s:\n got %+v\nwant %+v", jobType, name, got, want)
			}
		}
	}
}
