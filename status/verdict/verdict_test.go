package verdict

import (
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

const (
	running    = state.RolloutRunning
	successful = state.RolloutSuccessful
	failed     = state.RolloutFailed
)

// current, outdated and crashed return a service whose only allocation is in that state.
func current() *fixture  { return service(1).with(0, 2, runs, "running") }
func outdated() *fixture { return service(1).with(0, 1, runs, "running") }
func crashed() *fixture  { return service(1).with(0, 2, runs, "failed") }

func onlyReady(x *Alloc) { x.Healthy = false }
func notReady(x *Alloc)  { x.Ready, x.Healthy = false, false }
func unhealthy(x *Alloc) { x.Ready, x.Healthy, x.Health = false, false, state.HealthUnhealthy }

func asksToFailFast(f *fixture, _ *state.TaskGroup) { f.failFast = true }
func failsFast(_ *fixture, g *state.TaskGroup)      { g.Update.FailFast = true }
func isPod(_ *fixture, g *state.TaskGroup)          { g.Pod = &state.Pod{} }
func stopped(f *fixture, _ *state.TaskGroup)        { f.Job.Stop = true }

func unprepared(f *fixture, g *state.TaskGroup) {
	g.Update.HealthCheck, g.Update.ProgressDeadline = state.HealthChecks, 1
	f.Condition.Preparation = &state.Preparation{TaskGroup: "g"}
	f.Condition.Preparation.Status.Error, f.Condition.Preparation.Status.Failed = "no such image", true
}

func lacksVariable(x *Alloc) {
	events := []state.TaskEvent{{Type: state.TaskEventMissing, Message: "no key"}}
	x.TaskStates = map[string]state.TaskState{"t": {State: state.TaskPending, Events: events}}
}

func canaries(ready ...bool) state.Rollout {
	r := state.Rollout{Status: running, Groups: map[string]state.GroupRollout{}}
	for i, isReady := range ready {
		r.Groups[string(rune('g'+i))] = state.GroupRollout{Canaries: 1, Ready: isReady}
	}
	return r
}

type cases map[state.VerdictCode]map[string]*fixture

func (all cases) check(t *testing.T, goal Goal) {
	for want, fixtures := range all {
		for name, f := range fixtures {
			t.Run(string(goal)+"/"+name, func(t *testing.T) { f.want(t, goal, want) })
		}
	}
}

func TestNewJob(t *testing.T) {
	cases{
		state.VerdictSucceeded: {
			"ready before its deployment has ended": current().edit(onlyReady).first(running),
			"ready after its deployment has failed": current().first(failed),
			"healthy with fail_fast":                current().first(running).change(failsFast),
			"periodic": batch(1).change(func(f *fixture, _ *state.TaskGroup) {
				f.Job.Periodic = &state.Periodic{}
			}),
		},
		state.VerdictInProgress: {
			"checks are failing":         current().checked().edit(notReady).first(running),
			"not healthy with fail_fast": current().edit(onlyReady).first(running).change(failsFast),
			"not healthy with the flag":  current().edit(onlyReady).first(running).change(asksToFailFast),
			"a task may yet exit":        current().mayComplete().first(running),
			"a retry is not healthy":     current().mayComplete().edit(onlyReady),
			"an unhealthy pod":           current().checked().edit(unhealthy).first(running).change(isPod),
			"before_deploy has not ended": current().deployment(
				state.Rollout{Status: running, Fresh: true, Before: &state.BeforeRun{}}),
			"a batch job is rescheduled": batch(1).with(0, 2, runs, "failed").change(reschedules),
		},
		state.VerdictFailed: {
			"overdue":         current().deployment(state.Rollout{Status: failed, Fresh: true, Overdue: true}),
			"a task may exit": current().mayComplete().first(failed),
			"before_deploy failed": service(1).deployment(
				state.Rollout{Status: failed, Fresh: true, Before: &state.BeforeRun{}}),
		},
		state.VerdictNotReady: {
			"unhealthy":      current().checked().edit(unhealthy).first(running),
			"resize refused": current().edit(func(x *Alloc) { x.ResizeError = "in use" }),
		},
		state.VerdictAllocsFailed: {
			"service": crashed().first(running),
			"batch":   batch(1).with(0, 2, runs, "failed"),
			"batch with unlimited attempts": batch(1).with(0, 2, runs, "failed").change(reschedules).change(
				func(_ *fixture, g *state.TaskGroup) { g.ReschedulePolicy.Unlimited = true }),
		},
		state.VerdictUnplaced:  {"no node fits": service(1).blocked(1).first(running)},
		state.VerdictCancelled: {"stopped": current().change(stopped)},
	}.check(t, Deployed)

	cases{
		state.VerdictSucceeded: {"deployed": current().first(successful)},
		state.VerdictInProgress: {
			"its deployment runs": current().first(running),
			"only ready":          current().edit(onlyReady),
		},
		state.VerdictFailed:   {"its deployment failed": current().first(failed)},
		state.VerdictNotReady: {"unhealthy without checks": current().edit(unhealthy)},
	}.check(t, Verified)
}

func reschedules(f *fixture, _ *state.TaskGroup) { f.Reschedules = func(string) bool { return true } }

func TestUpdate(t *testing.T) {
	renamed := func(desired string) *fixture {
		return service(1).blocked(1).withInGroup("old", 0, 1, desired, "running")
	}
	podWithoutKey := func() *fixture {
		return outdated().with(0, 2, runs, "pending").edit(lacksVariable).update(running).change(isPod)
	}

	cases{
		state.VerdictSucceeded: {
			"deployed":  current().update(successful),
			"recovered": current().deployment(state.Rollout{Status: failed, Proven: true}),
		},
		state.VerdictInProgress: {
			"healthy, but not accepted":          current().update(running),
			"an allocation failed":               crashed().update(running),
			"paused":                             outdated().update(state.RolloutPaused),
			"an old allocation is stopping":      current().with(0, 1, stops, "running").update(successful),
			"one group's canaries are starting":  outdated().deployment(canaries(true, false)),
			"a removed group frees its capacity": renamed(stops),
			"the leader fails a preparation":     outdated().update(running).change(unprepared).change(failsFast),
			"the leader fails a pod":             podWithoutKey().change(failsFast),
		},
		state.VerdictAwaitingPromotion: {"healthy canaries": outdated().deployment(canaries(true, true))},
		state.VerdictFailed: {
			"failed":                     outdated().update(failed),
			"failed before it recovers":  current().update(failed),
			"overdue":                    outdated().deployment(state.Rollout{Status: failed, Overdue: true}),
			"crashed after a success":    crashed().update(successful),
			"failed without preparation": outdated().update(failed).change(unprepared),
		},
		state.VerdictUnplaced: {
			"no node fits":                  outdated().blocked(1).update(running),
			"a removed group keeps running": renamed(runs),
		},
		state.VerdictCannotStart: {
			"preparation failed":  outdated().update(running).change(unprepared),
			"a pod lacks its key": podWithoutKey(),
		},
	}.check(t, Deployed)
}

func TestWait(t *testing.T) {
	onProbation := func(x *Alloc) { x.OnProbation = true }
	cases{
		state.VerdictSucceeded: {
			"no deployment":           current(),
			"deployed":                current().first(successful),
			"recovered":               current().deployment(state.Rollout{Status: failed, Proven: true}),
			"paused":                  current().update(state.RolloutPaused),
			"awaiting promotion":      current().deployment(canaries(true)),
			"failed without replicas": service(0).update(failed),
			"a running batch job":     batch(1).with(0, 2, runs, "running"),
		},
		state.VerdictInProgress: {
			"only ready":                       current().edit(onlyReady),
			"unhealthy":                        current().checked().edit(unhealthy),
			"its deployment runs":              current().first(running),
			"between two crashes":              current().update(failed),
			"paused after a crash":             current().edit(onProbation).update(state.RolloutPaused),
			"awaiting promotion after a crash": current().edit(onProbation).deployment(canaries(true)),
		},
		state.VerdictCancelled: {"stopped": service(1).change(stopped)},
	}.check(t, Healthy)

	cases{
		state.VerdictSucceeded:  {"unhealthy": current().checked().edit(unhealthy)},
		state.VerdictInProgress: {"unplaced": service(1).blocked(1), "failed": crashed()},
	}.check(t, Running)
	cases{
		state.VerdictSucceeded:  {"complete": batch(1).with(0, 2, runs, "complete")},
		state.VerdictInProgress: {"failed": batch(1).with(0, 2, runs, "failed")},
	}.check(t, Complete)
	cases{
		state.VerdictSucceeded:  {"batch": batch(1).with(0, 2, runs, "failed"), "stopped": service(1).change(stopped)},
		state.VerdictInProgress: {"service": crashed(), "not placed": batch(1)},
	}.check(t, Dead)
	cases{
		state.VerdictSucceeded:  {"lost": service(1).with(0, 2, stops, "lost").change(stopped)},
		state.VerdictInProgress: {"stopping": current().change(stopped), "not stopped": service(0)},
	}.check(t, Stopped)
}

func TestReasons(t *testing.T) {
	crashes := state.Rollout{Status: failed, Description: "it crashes"}
	for want, f := range map[string]*fixture{
		"0 of 2 running, 1 starting, 1 to place": service(2).with(0, 2, runs, "pending"),
		"no memory":                              service(1).blocked(1),
		"no such image":                          outdated().update(running).change(unprepared),
		"it crashes":                             outdated().deployment(crashes),
		"an allocation failed":                   crashed().update(successful),
	} {
		if got := f.verdict(Deployed).Reason; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOfDeployment(t *testing.T) {
	const promote = "the canaries are healthy and are waiting for promotion"
	paused := canaries(true)
	paused.Status = state.RolloutPaused

	for _, c := range []struct {
		rollout state.Rollout
		code    state.VerdictCode
		reason  string
	}{
		{state.Rollout{Status: running}, state.VerdictInProgress, ""},
		{canaries(false), state.VerdictInProgress, ""},
		{canaries(true, false), state.VerdictInProgress, promote},
		{canaries(true, true), state.VerdictAwaitingPromotion, promote},
		{paused, state.VerdictPaused, ""},
		{state.Rollout{Status: successful}, state.VerdictSucceeded, ""},
		{state.Rollout{Status: failed, Description: "late"}, state.VerdictFailed, "late"},
		{state.Rollout{Status: failed, Description: "late", Overdue: true}, state.VerdictOverdue, "late"},
		{state.Rollout{Status: failed, Description: "late", Proven: true}, state.VerdictRecovered,
			"late; all allocations became healthy later"},
		{state.Rollout{Status: state.RolloutCancelled, Proven: true}, state.VerdictCancelled, ""},
	} {
		if got := OfDeployment(&c.rollout); got.Code != c.code || got.Reason != c.reason {
			t.Errorf("%+v: got %+v, want %s and %q", c.rollout, got, c.code, c.reason)
		}
	}
}

func TestOfASnapshot(t *testing.T) {
	twoNodes := func(*state.Snapshot, string, string, int64) *state.Explanation {
		return &state.Explanation{Groups: []state.GroupExplanation{{TaskGroup: "main", Wanted: 2}}}
	}
	result := func(c *statetest.Cluster) string {
		snap := c.Snapshot()
		v := Of(snap, snap.Job(c.Job.Namespace, c.Job.ID), c.Now+int64(MinUptime), twoNodes, Query{Goal: Deployed})
		return string(v.Code) + ": " + v.Reason
	}
	failedBatch := func(attempts int) statetest.Change {
		return func(c *statetest.Cluster) {
			c.Job.Type, c.Alloc.JobType = state.JobTypeBatch, state.JobTypeBatch
			c.Job.TaskGroups[0].ReschedulePolicy.Attempts, c.Alloc.ClientStatus = attempts, state.ClientFailed
		}
	}

	statetest.Check(t, statetest.Stateless, result, statetest.Cases[string]{
		"succeeded: 1 of 1 running":               {"running": nil},
		"in_progress: 0 of 1 running, 1 unknown":  {"disconnected": statetest.Disconnected("a")},
		"in_progress: 0 of 1 running, 1 to place": {"down": statetest.Down("a")},
		"in_progress: 1 of 2 running, 1 to place": {
			"system job": func(c *statetest.Cluster) { c.Job.Type = state.JobTypeSystem },
		},
		"in_progress: 0 of 1 complete, 1 failed":        {"an attempt is left": failedBatch(1)},
		"allocations_failed: 0 of 1 complete, 1 failed": {"no attempt is left": failedBatch(0)},
	})
}
