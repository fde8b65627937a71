package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status"
)

// is checks the code, severity and summary of the condition of the job web.
func (w healthWorld) is(want string) {
	w.t.Helper()
	c := status.OfJob(w.snap(), w.snap().Job("default", "web"))
	if got := fmt.Sprintf("%s %s: %s", c.Code, c.Severity, c.Summary); got != want {
		w.t.Errorf("the condition is %q, want %q", got, want)
	}
}

// newUpdateWorld starts to update a healthy job to version 1.
func newUpdateWorld(t *testing.T, count int, change ...func(*state.Job)) healthWorld {
	w := newHealthWorld(t, count, change...)
	w.allHealthy()

	next := checkedJob(count, change...)
	next.TaskGroups[0].Tasks[0].Config["image"] = "next"
	w.register(next)
	w.converge()
	return w
}

func withSecondGroup(j *state.Job) {
	g := checkedJob(1).TaskGroups[0]
	g.Name = "db"
	j.TaskGroups = append(j.TaskGroups, g)
}

func TestJobConditionOfAService(t *testing.T) {
	w := newHealthWorld(t, 2)
	w.is("deploying info: not serving; deploying v0")
	w.task(w.latest("web.web[0]"), state.HealthStarting, checked(state.CheckCritical))
	w.is("deploying info: not serving; deploying v0; check failing")
	w.allHealthy()
	w.is("serving ok: serving v0")

	w.task(w.latest("web.web[0]"), state.HealthUnhealthy, checked(state.CheckCritical))
	w.is("degraded warning: serving v0 (1 of 2 ready); check failing")
	w.task(w.latest("web.web[1]"), state.HealthUnhealthy, checked(state.CheckCritical))
	w.is("down error: not serving; check failing")
	w.allHealthy()

	(&story{w: w.world}).scale("web", 3)
	w.converge()
	w.is("starting info: serving v1 (2 of 3 ready)")
	w.allHealthy()
	w.is("serving ok: serving v1")

	(&story{w: w.world}).scale("web", 0)
	w.converge()
	w.is("scaled_to_zero ok: scaled to zero")
	w.must(state.StopJob{Namespace: "default", JobID: "web", Time: w.now})
	w.is("stopped info: stopping")
	w.syncNodes()
	w.is("stopped ok: stopped")
}

func TestJobConditionAfterLosingANode(t *testing.T) {
	w := newHealthWorld(t, 1)
	w.allHealthy()
	w.status("n1", state.NodeStatusDisconnected)
	w.is("degraded warning: unknown; node unreachable")
	w.status("n1", state.NodeStatusDown)
	w.converge()
	w.is("unplaced error: not serving; 1 cannot be placed; node lost")

	w.node("n2")
	w.converge()
	w.is("down error: not serving; node lost")
	w.task(w.latest("web.web[0]"), state.HealthHealthy, checked(state.CheckPassing))
	w.is("serving ok: serving v0")
}

func TestJobConditionDuringAnUpdate(t *testing.T) {
	w := newUpdateWorld(t, 2)
	w.is("deploying info: serving v0; deploying v1")
	w.allHealthy()
	w.is("deploying info: serving v0, v1; deploying v1")
	(&story{w: w.world}).steer(state.RolloutPause, "web")
	w.is("paused warning: serving v0, v1; v1 paused")

	w = newUpdateWorld(t, 2, func(j *state.Job) { j.TaskGroups[0].Update.Canary = 1 })
	w.allHealthy()
	w.is("awaiting_promotion warning: serving v0; v1 awaits promotion")
}

func TestJobConditionAfterAFailedUpdate(t *testing.T) {
	for want, change := range map[string]func(*state.Job){
		"deployment_failed warning: serving v0; v1 failed": withSecondGroup,
		"rolled_back warning: serving v2; v1 failed, rolled back": func(j *state.Job) {
			j.TaskGroups[0].Update.AutoRevert = true
		},
	} {
		w := newUpdateWorld(t, 1, change)
		w.task(w.latest("web.web[0]"), state.HealthStarting, state.TaskState{State: state.TaskDead, Failed: true})
		w.is("deploying warning: serving v0; deploying v1; task failed")
		w.wait(time.Hour)
		w.converge()
		w.is(want)

		w.wait(48 * time.Hour)
		o := Overview(w.snap(), healthyServers(), allNamespaces, w.now)
		if !slices.ContainsFunc(slices.Concat(o.Problems, o.Warnings), func(p state.Problem) bool {
			return p.JobCondition.Failed != nil && *p.JobCondition.Failed == 1
		}) {
			t.Errorf("health does not show %q: %+v", want, o)
		}

		for _, cmd := range GarbageNow(w.snap(), w.now) {
			w.must(cmd)
		}
		w.is(want)
	}
}

func TestJobConditionOfGroupsAndSystemJobs(t *testing.T) {
	w := newHealthWorld(t, 1, withSecondGroup)
	w.allHealthy()
	w.report(w.latest("web.db[0]"), state.ClientFailed)
	w.is("down error: serving v0 (1 of 2 ready); group db down; task failed")

	w = newHealthWorld(t, 1, func(j *state.Job) { j.Type = state.JobTypeSystem })
	w.allHealthy()
	w.is("serving ok: serving v0")
	w.node("n2")
	w.converge()
	w.is("starting info: serving v0 (1 of 2 ready)")

	w.allHealthy()
	w.must(state.RemoveNode{NodeID: "n2", Name: "n2", Time: w.now})
	w.converge()
	w.is("serving ok: serving v0")
}

func TestJobConditionOfBatchJobs(t *testing.T) {
	for _, jobType := range []string{state.JobTypeBatch, "sysbatch"} {
		for status, want := range map[string]string{
			state.ClientComplete: "complete ok: complete", state.ClientFailed: "failed error: failed",
		} {
			w := newHealthWorld(t, 1, func(j *state.Job) {
				j.Type, j.TaskGroups[0].ReschedulePolicy = jobType, state.ReschedulePolicy{}
				j.TaskGroups[0].Update, j.TaskGroups[0].Migrate = state.UpdateStrategy{}, state.MigrateStrategy{}
			})
			w.is("starting info: pending")
			w.syncNodes()
			w.is("running ok: running")
			w.report(slices.Collect(w.snap().Allocs())[0], status)
			w.is(want)
		}
	}
}

// TestJobConditionIsCheap checks that the versions of a job that was only scaled are not compared.
func TestJobConditionIsCheap(t *testing.T) {
	w := newHealthWorld(t, 3)
	cost := func() float64 {
		w.allHealthy()
		snap := w.snap()
		return testing.AllocsPerRun(100, func() { status.OfJob(snap, snap.Job("default", "web")) })
	}

	before := cost()
	(&story{w: w.world}).scale("web", 2)
	w.converge()
	w.syncNodes()
	if after := cost(); before > 60 || after > before+5 {
		t.Errorf("%v allocations of memory, and %v after scaling", before, after)
	}
}

func TestHealthNamesAStuckUpdate(t *testing.T) {
	pending := func(restarts int, types ...string) state.TaskState {
		task := state.TaskState{State: state.TaskPending, Restarts: restarts}
		for _, kind := range types {
			task.Events = append(task.Events, state.TaskEvent{Type: kind, Message: kind})
		}
		return task
	}

	wrongPort := checked(state.CheckCritical)
	wrongPort.Checks[0].Cause = cause.ListensElsewhere

	for _, c := range []struct {
		task               state.TaskState
		problems           int
		what, why, command string
	}{
		{checked(state.CheckCritical), 0, "version 1 is not ready yet", `Check "up" is failing`, "logs"},
		{wrongPort, 1, "its allocation is not ready", `Check "up" is failing`, "logs"},
		{pending(0, state.TaskEventDownloading), 0, "version 1 is not ready yet", "Downloading", "status"},
		{pending(0, state.TaskEventMissing), 1, "its allocation is not ready", "Missing Variable", "status"},
		{pending(1, state.TaskEventDriverFailure, state.TaskEventRestarting, state.TaskEventDownloading), 1,
			"its allocation cannot start", "Driver Failure", "status"},
		{pending(1, state.TaskEventStarted, state.TaskEventTerminated, state.TaskEventRestarting), 1,
			"its allocation keeps crashing", "Restarting", "logs"},
	} {
		w := newUpdateWorld(t, 1)
		w.task(w.latest("web.web[0]"), state.HealthStarting, c.task)
		w.wait(startGrace)

		o := Overview(w.snap(), healthyServers(), allNamespaces, w.now)
		all := slices.DeleteFunc(slices.Concat(o.Problems, o.Warnings), func(p state.Problem) bool {
			return p.Subject.ID != "web"
		})
		if len(all) != 1 || len(o.Problems) != c.problems {
			t.Fatalf("%s: problems %+v, warnings %+v", c.why, o.Problems, o.Warnings)
		}

		p := all[0]
		if p.What != c.what || !strings.Contains(p.Why, c.why) ||
			!strings.Contains(p.Suggestions[0].Command, c.command) {
			t.Errorf("%s: %+v", c.why, p)
		}
	}
}
