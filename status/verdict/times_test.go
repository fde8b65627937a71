package verdict

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// All allocations were placed, and have last reported, at time 0.
func TestVerdictsThatDependOnTime(t *testing.T) {
	asked := func(f *fixture, _ *state.TaskGroup) { f.failFast = true }
	missingVariable := func(x *Alloc) {
		events := []state.TaskEvent{{Type: state.TaskEventMissing, Message: "no item"}}
		x.TaskStates = map[string]state.TaskState{"t": {State: state.TaskPending, Events: events}}
	}
	waiting := func(f *fixture) *fixture { return f.with(0, 2, runs, state.ClientPending).edit(missingVariable) }
	unready := current().checked().edit(func(x *Alloc) { x.Ready, x.Healthy = false, false })
	unready.Job.TaskGroups[0].Update.HealthyDeadline = time.Minute
	deploying := waiting(service(1)).update(running).change(asked)
	requested := func(f *fixture, _ *state.TaskGroup) { f.Job.FailFastRequested = true }

	for name, c := range map[string]struct {
		*fixture
		after time.Duration
		want  state.VerdictCode
	}{
		"just started":          {current(), MinUptime, state.VerdictSucceeded},
		"checks do not pass":    {unready, time.Minute, state.VerdictNotReady},
		"batch job, fail fast":  {waiting(batch(1)).change(asked), 5 * time.Second, state.VerdictFailed},
		"batch job":             {waiting(batch(1)), 5 * time.Second, state.VerdictInProgress},
		"after an update":       {waiting(service(1)).update(successful), 5 * time.Second, state.VerdictFailed},
		"long after an update":  {waiting(service(1)).update(successful), 0, state.VerdictInProgress},
		"the leader decides":    {deploying, time.Minute, state.VerdictInProgress},
		"unplaced, fail fast":   {service(1).blocked(1).change(asked), 5 * time.Second, state.VerdictFailed},
		"unplaced, in progress": {service(1).blocked(1).first(running).change(requested), 0, state.VerdictInProgress},
	} {
		t.Run(name, func(t *testing.T) {
			if c.after == 0 {
				c.after = time.Hour
			}

			c.Now = int64(c.after) - 1
			c.fixture.want(t, Deployed, state.VerdictInProgress)
			c.Now++
			c.fixture.want(t, Deployed, c.want)
		})
	}
}

func TestNewJobThatFailsFastIsJudgedByItsDeployment(t *testing.T) {
	f := current().first(failed)
	f.want(t, Deployed, state.VerdictSucceeded)
	f.Job.FailFastRequested = true
	f.want(t, Deployed, state.VerdictFailed)
}
