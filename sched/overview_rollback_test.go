package sched

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestHealthAfterARollback checks that a failed allocation of the broken version does not remain a problem. It is never
// replaced, because its predecessor is still running.
func TestHealthAfterARollback(t *testing.T) {
	for _, canary := range []int{0, 1} {
		update := func(j *state.Job) {
			j.TaskGroups[0].Update.AutoRevert = true
			j.TaskGroups[0].Update.Canary = canary
		}
		w := newHealthWorld(t, 2, update)
		w.allHealthy()
		w.register(checkedJob(2, update, func(j *state.Job) { j.TaskGroups[0].Tasks[0].Config["image"] = "broken" }))
		w.converge()
		w.task(w.latest("web.web[0]"), state.HealthStarting, state.TaskState{State: state.TaskDead, Failed: true})
		if o := Overview(w.snap(), healthyServers(), allNamespaces, w.now); len(o.Problems) == 0 {
			t.Errorf("canary = %d: the failure is not reported", canary)
		}
		w.wait(time.Hour)
		w.converge()
		if j := w.snap().Job("default", "web"); j.Version != 2 {
			t.Fatalf("canary = %d: version %d was not rolled back", canary, j.Version)
		}
		if o := w.expect("after the rollback"); o.Allocs.Running != 2 || o.Allocs.Failed != 0 {
			t.Errorf("canary = %d: %+v", canary, o.Allocs)
		}
	}
}
