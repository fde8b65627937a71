package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
)

// exitingGroup returns the diff of a job whose only task may exit, and its running allocation.
func exitingGroup(t *testing.T) (*jobDiff, *groupDiff, state.Alloc) {
	w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) { g.Tasks[0].RestartPolicy.OnFailure = true })
	var none evacuations
	d := diffJob(w.snap(), w.web(), none, w.now)
	return d, d.groups[0], *d.groups[0].slots[0].live[0]
}

func completedBy(a state.Alloc, last state.TaskEvent) *state.Alloc {
	a.ClientStatus = state.ClientComplete
	a.TaskStates = state.MakeTaskStates(map[string]state.TaskState{
		"main": {State: state.TaskDead, Events: []state.TaskEvent{last}},
	})
	return &a
}

func TestResultYieldsToNewerAllocation(t *testing.T) {
	d, g, live := exitingGroup(t)
	s := &slot{terminal: completedBy(live, state.TaskEvent{Type: state.TaskEventTerminated})}
	s.live = []*state.Alloc{&live}

	live.CreateIndex = s.terminal.CreateIndex - 1
	if g.result(d, s) == nil {
		t.Error("an older allocation hides the result")
	}
	live.CreateIndex = s.terminal.CreateIndex + 1
	if g.result(d, s) != nil {
		t.Error("the result would stop a newer allocation")
	}
}

func TestInterruptedWorkSatisfiesNoDependency(t *testing.T) {
	d, _, a := exitingGroup(t)
	on := state.Dependency{Group: a.TaskGroup, Condition: state.DependsCompleted, Ordered: true}

	if !satisfies(d.snap, d.job, completedBy(a, state.TaskEvent{Type: state.TaskEventTerminated}), on) {
		t.Error("a task that has exited does not count")
	}
	if satisfies(d.snap, d.job, completedBy(a, state.TaskEvent{Type: state.TaskEventKilled}), on) {
		t.Error("a task that was killed counts")
	}
}

func TestSlotThatMadeWayIsHealedWithItsVersion(t *testing.T) {
	d, g, a := exitingGroup(t)
	a.DesiredStatus, a.DesiredTime = state.DesiredStop, d.job.SubmitTime-1
	d.preparations = []*state.Preparation{{Replaces: a.ID}}
	d.preparations[0].Status.Ready = true

	if g.incumbentSpec(d, &slot{stopped: &a}) == nil {
		t.Error("an allocation that stopped for an earlier update does not count as serving")
	}
}

// A slot that must keep a newer version would otherwise get the version of the request before it.
func TestOlderVersionsArePlacedSeparately(t *testing.T) {
	d, diff, _ := exitingGroup(t)
	var reqs []request
	for i := range 2 {
		v := new(*d.job)
		v.Version += uint64(1 + i)
		reqs = append(reqs, request{index: i, spec: versionSpec(d.snap, d.job, v, diff.spec.group.Name)})
	}

	if batch := diff.leadingBatch(reqs, diff.batchOf(&reqs[0])); len(batch) != 1 {
		t.Errorf("the first batch has %d requests", len(batch))
	}

	f := &fleet{}
	layout := newJobLayout(f, nil)
	g := groupOutcome{groupDiff: diff, search: newCapacity(f, d.now).newSearch(diff.spec, layout, "")}
	for _, r := range reqs {
		if got := g.searchFor(r.spec).spec; got != r.spec {
			t.Errorf("version %d is placed with the needs of version %d", r.spec.job.Version, got.job.Version)
		}
	}
}

func TestOnlyServingSlotIsHealedWithItsVersion(t *testing.T) {
	for name, change := range map[string]func(*state.Job, *groupDiff, *state.Alloc){
		"serving":     func(*state.Job, *groupDiff, *state.Alloc) {},
		"migration":   func(_ *state.Job, g *groupDiff, _ *state.Alloc) { g.mustComplete = true },
		"earlier job": func(j *state.Job, _ *groupDiff, _ *state.Alloc) { j.CreateIndex++ },
		"exited": func(_ *state.Job, _ *groupDiff, a *state.Alloc) {
			*a = *completedBy(*a, state.TaskEvent{Type: state.TaskEventTerminated})
		},
		"stopped before the update": func(j *state.Job, _ *groupDiff, a *state.Alloc) {
			a.DesiredStatus, a.DesiredTime = state.DesiredStop, j.SubmitTime-1
		},
	} {
		d, g, a := exitingGroup(t)
		d.job = new(*d.job)
		change(d.job, g, &a)
		if healed := g.incumbentSpec(d, &slot{stopped: &a}) != nil; healed != (name == "serving") {
			t.Errorf("%s: healed is %t", name, healed)
		}
	}
}
