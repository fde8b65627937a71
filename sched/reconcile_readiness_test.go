package sched

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestSlowAllocationNeedsTheBudgetButIsNoProgress(t *testing.T) {
	for why, want := range map[cause.Code]bool{cause.CheckTimedOut: true, cause.CheckDamped: true, "": false} {
		c := st.New(t, st.Stateless)
		c.Job.TaskGroups[0].Services = []state.Service{checkedAt("/up")}
		c.Alloc.TaskStates = state.MakeTaskStates(map[string]state.TaskState{"main": {
			State: state.TaskRunning, Checks: []state.CheckState{{Status: state.CheckCritical, Cause: why}},
		}})

		snap := c.Snapshot()
		a := snap.Alloc(c.Alloc.ID)
		d := &jobDiff{snap: snap, job: c.Job, readiness: map[*state.Alloc]readiness{}}
		if got := d.needsBudget(a); got != want || d.available(a) {
			t.Errorf("cause %q: needs the budget is %t, want %t; available is %t", why, got, want, d.available(a))
		}
	}
}
