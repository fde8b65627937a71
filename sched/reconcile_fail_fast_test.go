package sched

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// newUpdate returns a world in which the replacement of a healthy allocation has just been planned.
func newUpdate(t *testing.T, failFast bool, memoryMB int) healthWorld {
	w := newHealthWorld(t, 1)
	w.allHealthy()
	w.converge()
	w.register(checkedJob(1, func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Update.FailFast = failFast
		g.Update.HealthyDeadline, g.Update.ProgressDeadline = 5*time.Minute, 10*time.Minute
		g.Tasks[0].Env = map[string]string{"VERSION": "2"}
		g.Tasks[0].Resources.MemoryMB = memoryMB
	}))
	w.converge()
	return w
}

func (w healthWorld) wantRolloutAfter(d time.Duration, status, reason string) {
	w.t.Helper()
	w.wait(d)
	w.converge()
	if r := w.snap().Job("default", "web").Rollout; r.Status != status || !strings.Contains(r.Description, reason) {
		w.t.Fatalf("the deployment is %s (%s), want %s (%s)", r.Status, r.Description, status, reason)
	}
}

// crashedTask returns a task that has crashed after each of n runs of 12 s.
func crashedTask(n int, status string) state.TaskState {
	t := state.TaskState{State: status, Restarts: n}
	for i := range int64(n) {
		start := 1 + i*int64(14*time.Second)
		t.Events = append(t.Events, state.TaskEvent{Type: state.TaskEventStarted, Time: start},
			state.TaskEvent{Type: state.TaskEventTerminated, Time: start + int64(12*time.Second)},
			state.TaskEvent{Type: state.TaskEventRestarting, Cause: cause.Other})
	}
	return t
}

func TestLeaderFailsFast(t *testing.T) {
	missing := state.TaskState{State: state.TaskPending, Events: []state.TaskEvent{{Type: state.TaskEventMissing}}}
	elsewhere := state.TaskState{State: state.TaskRunning, Checks: []state.CheckState{{Cause: cause.ListensElsewhere}}}

	for _, c := range []struct {
		task   state.TaskState
		after  time.Duration
		reason string
	}{
		{crashedTask(2, state.TaskPending), 0, "keeps exiting"},
		{missing, 5 * time.Second, "cannot start"},
		{elsewhere, 20 * time.Second, "is failing"},
	} {
		w := newUpdate(t, false, 64)
		w.task(w.latest("web.web[0]"), state.HealthStarting, c.task)
		w.wantRolloutAfter(time.Minute, state.RolloutRunning, "")

		w = newUpdate(t, true, 64)
		w.task(w.latest("web.web[0]"), state.HealthStarting, c.task)
		if c.after > 0 {
			w.wantRolloutAfter(c.after-time.Second, state.RolloutRunning, "")
		}
		w.wantRolloutAfter(time.Second, state.RolloutFailed, c.reason)
	}
}

func TestLeaderFailsFastWithoutRoom(t *testing.T) {
	w := newUpdate(t, true, 1<<22)
	w.wantRolloutAfter(4*time.Second, state.RolloutRunning, "")
	w.wantRolloutAfter(time.Second, state.RolloutFailed, "cannot be placed")
}

func TestCrashedAllocationMustOutlastItsRun(t *testing.T) {
	w := newUpdate(t, false, 64)
	task := crashedTask(1, state.TaskRunning)
	task.Checks = []state.CheckState{{Status: state.CheckPassing}}
	w.task(w.latest("web.web[0]"), state.HealthHealthy, task)

	w.wantRolloutAfter(23*time.Second, state.RolloutRunning, "")
	if old := w.allocsNamed("web.web[0]")[0]; !old.IsToRun() {
		t.Error("the old allocation was stopped")
	}
	w.wantRolloutAfter(time.Second, state.RolloutSuccessful, "")
}

func TestRescheduledAllocationMustOutlastTheCrashedRun(t *testing.T) {
	w := newHealthWorld(t, 1, func(j *state.Job) {
		u := &j.TaskGroups[0].Update
		u.HealthyDeadline, u.ProgressDeadline = 5*time.Minute, 10*time.Minute
	})
	task := crashedTask(1, state.TaskDead)
	task.Failed, task.Events[2].Type = true, state.TaskEventNotRestarting
	w.task(w.latest("web.web[0]"), state.HealthUnhealthy, task)
	w.wantRolloutAfter(time.Minute, state.RolloutRunning, "")

	w.allHealthy()
	w.wantRolloutAfter(23*time.Second, state.RolloutRunning, "")
	w.wantRolloutAfter(time.Second, state.RolloutSuccessful, "")
}

func TestFailingFastWaitsForOldAllocationsToStop(t *testing.T) {
	w := newUpdate(t, true, 64)
	w.allHealthy()
	w.wantRolloutAfter(time.Second, state.RolloutRunning, "")
	w.wantRolloutAfter(time.Minute, state.RolloutRunning, "")

	w.report(w.allocsNamed("web.web[0]")[0], state.ClientComplete)
	w.wantRolloutAfter(0, state.RolloutSuccessful, "")
}

func TestLeaderFailsNewJobFast(t *testing.T) {
	w := newHealthWorld(t, 1, func(j *state.Job) {
		u := &j.TaskGroups[0].Update
		u.FailFast, u.HealthyDeadline, u.ProgressDeadline = true, 5*time.Minute, 10*time.Minute
	})
	w.wantRolloutAfter(time.Second, state.RolloutRunning, "")

	w.task(w.latest("web.web[0]"), state.HealthStarting, crashedTask(2, state.TaskPending))
	w.wantRolloutAfter(time.Second, state.RolloutFailed, "keeps exiting")
}

func TestScalingDoesNotProveACrashedVersion(t *testing.T) {
	w := newUpdate(t, false, 64)
	crashed := crashedTask(1, state.TaskRunning)
	crashed.Checks = []state.CheckState{{Status: state.CheckPassing}}
	w.task(w.latest("web.web[0]"), state.HealthHealthy, crashed)
	w.wantRolloutAfter(time.Second, state.RolloutRunning, "")

	group := w.snap().Job("default", "web").TaskGroups[0]
	group.Count = 2
	w.register(checkedJob(2, func(j *state.Job) { j.TaskGroups[0] = group }))
	w.converge()
	passing := state.TaskState{State: state.TaskRunning, Checks: crashed.Checks}
	w.task(w.latest("web.web[1]"), state.HealthHealthy, passing)

	w.wantRolloutAfter(time.Second, state.RolloutRunning, "")
	if v := w.snap().StableVersion(w.snap().Job("default", "web"), ""); v.Version != 0 {
		t.Errorf("version %d is stable, want 0", v.Version)
	}
	if old := w.allocsNamed("web.web[0]")[0]; !old.IsToRun() {
		t.Error("the old allocation was stopped")
	}
}

func TestPromotingACanaryOnProbation(t *testing.T) {
	w := newHealthWorld(t, 1, func(*state.Job) {})
	w.allHealthy()
	w.converge()
	w.register(checkedJob(1, func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Update.Canary, g.Update.HealthyDeadline, g.Update.ProgressDeadline = 1, 5*time.Minute, 10*time.Minute
		g.Tasks[0].Env = map[string]string{"VERSION": "2"}
	}))
	w.converge()
	task := crashedTask(1, state.TaskRunning)
	task.Checks = []state.CheckState{{Status: state.CheckPassing}}
	w.task(w.latest("web.web[0]"), state.HealthHealthy, task)
	w.wantRolloutAfter(23*time.Second, state.RolloutRunning, "")

	w.wantPromotionRefused(`those of group "web" have not been healthy for long enough`)
	w.wantRolloutAfter(time.Second, state.RolloutRunning, "")
	w.must(state.SteerRollout{Namespace: "default", JobID: "web", JobVersion: 1, Do: state.RolloutPromote})
}

func (w *world) wantPromotionRefused(reason string) {
	w.t.Helper()
	result := w.try(state.SteerRollout{Namespace: "default", JobID: "web", JobVersion: 1, Do: state.RolloutPromote})
	if err, ok := result.(error); !ok || !strings.Contains(err.Error(), reason) {
		w.t.Errorf("got %v, want a refusal with %q", result, reason)
	}
}

func TestWrongCheckFailsFastIfNothingServes(t *testing.T) {
	for code, want := range map[cause.Code]string{
		cause.CheckClientError: state.RolloutFailed, "": state.RolloutRunning, cause.NotListening: state.RolloutRunning,
	} {
		stopsFirst := func(j *state.Job) {
			g := &j.TaskGroups[0]
			g.EphemeralDisk.Sticky, g.Update.FailFast = true, true
			g.Update.HealthyDeadline, g.Update.ProgressDeadline = 5*time.Minute, 10*time.Minute
		}
		w := newHealthWorld(t, 1, stopsFirst)
		w.allHealthy()
		w.converge()

		w.register(checkedJob(1, stopsFirst, func(j *state.Job) {
			j.TaskGroups[0].Services = []state.Service{checkedAt("/typo")}
		}))
		w.converge()
		w.report(w.latest("web.web[0]"), state.ClientComplete)
		w.converge()

		task := checked(state.CheckCritical)
		task.Checks[0].Cause = code
		w.task(w.latest("web.web[0]"), state.HealthStarting, task)
		w.wantRolloutAfter(19*time.Second, state.RolloutRunning, "")
		w.wantRolloutAfter(time.Second, want, "")
	}
}
