package sched

import (
	"errors"
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

// TestDryRunAll plans two jobs that fit individually but not together. The job with the lower priority must be
// unplaced.
func TestDryRunAll(t *testing.T) {
	w := newWorld(t, DefaultOptions())
	w.node("n1")
	large := func(name string, priority int) *state.Job {
		return job(name, func(j *state.Job) {
			j.Priority = priority
			j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 2500
		})
	}
	cmd := state.ApplyJobs{Jobs: []state.AppliedJob{{Job: large("less", 40)}, {Job: large("more", 60)}}, Time: w.now}
	for _, a := range cmd.Jobs {
		if v := DryRun(w.snap(), a.Job, w.now); v.Groups[0].Place != 1 {
			t.Fatalf("job %s does not fit alone: %+v", a.Job.ID, v.Groups)
		}
	}
	views, err := DefaultOptions().DryRunAll(w.snap(), cmd, w.now)
	if err != nil {
		t.Fatal(err)
	}
	got := []int{views[0].Groups[0].Place, views[0].Groups[0].Unplaced, views[1].Groups[0].Place}
	if want := []int{0, 1, 1}; !slices.Equal(got, want) || views[0].Explanation == nil {
		t.Errorf("got %v, want %v; %+v", got, want, views[0].Explanation)
	}
	cmd.Jobs[0].JobModifyIndex = 7
	if _, err := DefaultOptions().DryRunAll(w.snap(), cmd, w.now); !errors.Is(err, state.ErrIndexMismatch) {
		t.Errorf("got error %v, want ErrIndexMismatch", err)
	}
}

// A rescheduled canary waits while the other allocation of its slot uses the preparation. A dry run replaces both.
func TestDryRunWhileRescheduledCanaryWaits(t *testing.T) {
	w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) { g.Update.Canary = 1 })
	w.deploy("v2")
	for _, id := range w.toRun() {
		w.must(state.StopAlloc{AllocID: id, PrepareFirst: true, Time: w.now})
	}

	if got := DryRun(w.snap(), w.renamed("web", "web"), w.now).Groups[0]; got.Held != 0 || got.Replace != 2 {
		t.Errorf("got %+v, want the canary and the other allocation replaced", got)
	}
}
