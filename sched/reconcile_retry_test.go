package sched

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// failedJob returns a world in which the only allocation of a job has failed, and waits for its reschedule delay.
func failedJob(t *testing.T, edit func(*state.Job)) (w *world, spec *state.Job) {
	w = newWorld(t, Options{})
	w.node("a")
	spec = job("web", func(j *state.Job) {
		j.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{
			Unlimited: true, Delay: time.Hour, DelayFunction: state.DelayConstant,
		}
		edit(j)
	})
	w.register(spec)
	w.converge()
	w.report(w.latest("web.web[0]"), state.ClientFailed)
	w.converge()
	return w, spec
}

func TestUserRetriesFailedAllocation(t *testing.T) {
	jobs := map[string]func(*state.Job){
		"delayed":  func(*state.Job) {},
		"given up": func(j *state.Job) { j.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{} },
		"system":   func(j *state.Job) { j.Type = state.JobTypeSystem },
	}
	requests := map[string]func(*world, *state.Job){
		"job run": func(w *world, j *state.Job) { w.register(j) },
		"job run with another priority": func(w *world, j *state.Job) {
			j.Priority++
			w.register(j)
		},
		"alloc stop": func(w *world, _ *state.Job) {
			w.must(state.StopAlloc{AllocID: w.latest("web.web[0]").ID, Time: w.now})
		},
	}

	for kind, edit := range jobs {
		for name, request := range requests {
			t.Run(kind+"/"+name, func(t *testing.T) {
				w, spec := failedJob(t, edit)
				got := Explain(w.snap(), "default", "web", w.now).Groups[0].RetryCommand
				if want := "drover job restart web"; got != want {
					t.Errorf("the explanation suggests %q, want %q", got, want)
				}

				request(w, spec)
				w.converge()
				if all := w.allocsNamed("web.web[0]"); len(all) != 2 || !w.latest("web.web[0]").IsToRun() {
					t.Errorf("got %d allocations, want the failed one and its replacement", len(all))
				}
			})
		}
	}
}

func TestScalingAndBatchJobsKeepTheRescheduleDelay(t *testing.T) {
	w, _ := failedJob(t, func(*state.Job) {})
	(&story{t: t, w: w}).scale("web", 2)
	w.converge()
	if got := len(w.allocsNamed("web.web[0]")); got != 1 {
		t.Errorf("got %d allocations after scaling, want 1", got)
	}

	w, spec := failedJob(t, func(j *state.Job) { j.Type = state.JobTypeBatch })
	w.register(spec)
	w.converge()
	if got := len(w.allocsNamed("web.web[0]")); got != 1 {
		t.Errorf("got %d allocations of the batch job, want 1", got)
	}
}

func TestChangedVariableEndsRescheduleDelayOnce(t *testing.T) {
	w, put, _ := variableWorld(t)
	j := *w.snap().Job("default", "web")
	j.TaskGroups = []state.TaskGroup{j.TaskGroups[0]}
	j.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{
		Unlimited: true, Delay: time.Hour, DelayFunction: state.DelayConstant,
	}
	w.register(&j)

	fail := func() { w.report(w.latest("web.web[0]"), state.ClientFailed) }
	wait := func() { w.now += int64(minRescheduleDelay) }
	for _, step := range []struct {
		name string
		do   func()
		want int
	}{
		{"the failure", fail, 1},
		{"waiting", wait, 1},
		{"another variable", func() { put("other") }, 1},
		{"the correction", func() { put("app/db") }, 2},
		{"the second failure", fail, 2},
		{"waiting again", wait, 2},
		{"the second correction", func() { put("app/db") }, 3},
		{"a change just before a failure", func() { put("app/db"); fail() }, 3},
		{"the minimum delay", wait, 4},
	} {
		step.do()
		w.converge()
		if got := len(w.allocsNamed("web.web[0]")); got != step.want {
			t.Fatalf("got %d allocations after %s, want %d", got, step.name, step.want)
		}
	}
}
