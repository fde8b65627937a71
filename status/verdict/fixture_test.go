package verdict

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/state"
)

const (
	runs  = state.DesiredRun
	stops = state.DesiredStop
)

// fixture builds the input for version 2 of a job with one group, "g". Allocations of version 1 must be replaced,
// while allocations of version 0 are up to date.
type fixture struct {
	Input
	failFast bool
}

func service(count int) *fixture {
	g := state.TaskGroup{Name: "g", Count: count, Update: state.UpdateStrategy{MaxParallel: 1}}
	f := &fixture{}
	f.Now = int64(MinUptime)
	f.Job = &state.Job{ID: "j", Type: state.JobTypeService, Version: 2, TaskGroups: []state.TaskGroup{g}}
	f.Reschedules = func(string) bool { return false }
	f.Version = func(v uint64) *state.Job {
		if v == 0 {
			return f.Job
		}
		return nil
	}
	return f
}

func batch(count int) *fixture {
	f := service(count)
	f.Job.Type = state.JobTypeBatch
	return f
}

// change applies an edit to the fixture and its group.
func (f *fixture) change(edit func(*fixture, *state.TaskGroup)) *fixture {
	edit(f, &f.Job.TaskGroups[0])
	return f
}

func (f *fixture) parallel(n int) *fixture {
	f.Job.TaskGroups[0].Update.MaxParallel = n
	return f
}

func (f *fixture) concurrency(n int) *fixture {
	f.Job.TaskGroups[0].MaxParallel = n
	return f
}

func (f *fixture) mayComplete() *fixture {
	f.Job.TaskGroups[0].Tasks = []state.Task{{Name: "t", RestartPolicy: state.RestartPolicy{OnFailure: true}}}
	return f
}

func (f *fixture) checked() *fixture {
	services := []state.Service{{Checks: []state.ServiceCheck{{Name: "up"}}}}
	f.Job.TaskGroups[0].Tasks = []state.Task{{Name: "t", Services: services}}
	return f
}

func (f *fixture) blocked(n int) *fixture {
	f.Job.Blocked = &state.Blocked{Reason: "no memory", Groups: map[string]int{"g": n}}
	return f
}

func (f *fixture) deployment(r state.Rollout) *fixture {
	if r.Groups == nil {
		r.Groups = map[string]state.GroupRollout{"g": {}}
	}
	f.Job.Rollout = &r
	return f
}

// update gives the job a deployment that replaces an older version.
func (f *fixture) update(status string) *fixture { return f.deployment(state.Rollout{Status: status}) }

// first gives the job the deployment of a new job.
func (f *fixture) first(status string) *fixture {
	return f.deployment(state.Rollout{Status: status, Fresh: true})
}

// with adds an allocation with the given index, job version, desired status and client status. Allocations added later
// are newer, and running ones are healthy.
func (f *fixture) with(index int, version uint64, desired, client string) *fixture {
	return f.withInGroup("g", index, version, desired, client)
}

func (f *fixture) withInGroup(group string, index int, version uint64, desired, client string) *fixture {
	n, works := len(f.Allocs), desired == runs && client == state.ClientRunning
	f.Allocs = append(f.Allocs, Alloc{
		ID: fmt.Sprintf("a%d", n), Name: fmt.Sprintf("j.%s[%d]", group, index), TaskGroup: group, Index: index,
		JobVersion: version, DesiredStatus: desired, ClientStatus: client, CreateIndex: uint64(10 + n),
		Ready: works, Healthy: works,
	})
	return f
}

// edit changes the newest allocation.
func (f *fixture) edit(edit func(*Alloc)) *fixture {
	edit(&f.Allocs[len(f.Allocs)-1])
	return f
}

func (f *fixture) resizing() *fixture { return f.edit(func(x *Alloc) { x.Resizing = true }) }

// exited marks the task of the newest allocation as dead, as if its node were still cleaning up.
func (f *fixture) exited(failed bool) *fixture {
	return f.edit(func(x *Alloc) {
		x.TaskStates = map[string]state.TaskState{"t": {State: state.TaskDead, Failed: failed}}
	})
}

func (f *fixture) verdict(goal Goal) state.Verdict {
	return f.Verdict(Query{Goal: goal, FailFast: f.failFast})
}

func (f *fixture) want(t *testing.T, goal Goal, code state.VerdictCode) {
	t.Helper()
	if v := f.verdict(goal); v.Code != code {
		t.Errorf("goal %s: got %s (%s), want %s", goal, v.Code, v.Reason, code)
	}
}
