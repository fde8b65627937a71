package sched

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// withReport adds the scheduled group "report", with the image of the first group.
func withReport(j *state.Job, g *state.TaskGroup) {
	report := *g
	report.Name, report.Count, report.Schedule = "report", 0, &state.GroupSchedule{Cron: "0 3 * * *"}
	report.Tasks = slices.Clone(g.Tasks)
	report.Tasks[0].Config, report.Tasks[0].BeforeDeploy = maps.Clone(g.Tasks[0].Config), nil
	j.TaskGroups = append(j.TaskGroups, report)
}

func (w beforeWorld) periodic() *state.Job { return w.snap().Job("default", "web-report") }

// wantScheduled checks the image that a run would get. It is "" if no run would start.
func (w beforeWorld) wantScheduled(image string) {
	w.t.Helper()
	got := ""
	if j := w.periodic(); j != nil && !j.Stop {
		got = j.TaskGroups[0].Tasks[0].Config["image"].(string)
		if err := j.Validate(); err != nil {
			w.t.Fatal(err)
		}
	}
	if got != image {
		w.t.Fatalf("the schedule runs %q, want %q; %+v", got, image, w.web().Rollout)
	}
}

// newScheduledWorld has released v1.
func newScheduledWorld(t *testing.T) beforeWorld {
	w := newBeforeWorld(t, withReport)
	w.want(1, "")
	w.wantScheduled("")
	w.exit(0)
	w.want(1, "v1")
	w.wantScheduled("v1")
	return w
}

// applyEdited applies a copy of the job to the stack "shop".
func (w beforeWorld) applyEdited(edit func(*state.Job)) {
	j := *w.web()
	j.TaskGroups = slices.Clone(j.TaskGroups)
	j.ClearClusterFields()
	edit(&j)

	cmd := state.ApplyJobs{Stack: "shop", Namespace: "default", Time: w.now,
		Jobs: []state.AppliedJob{{Job: &j, JobModifyIndex: w.web().JobModifyIndex}}}
	if k := w.snap().Stack("default", "shop"); k != nil {
		cmd.StackModifyIndex = k.ModifyIndex
	}
	w.must(cmd)
	w.settle()
}

func TestScheduleFollowsSuccessfulDeployments(t *testing.T) {
	w := newScheduledWorld(t)
	w.deploy("v2")
	w.wantScheduled("v1")
	w.exit(1)
	w.wantScheduled("v1")

	w.deploy("v2")
	w.must(state.SteerRollout{Namespace: "default", JobID: "web", JobVersion: w.web().Version, Do: state.RolloutFail})
	w.settle()
	w.wantScheduled("v1")

	w.deploy("v3")
	w.exit(0)
	w.respond(state.PreparationStatus{Ready: true})
	w.wantScheduled("v3")

	id := state.PeriodicID("web-report", 1)
	w.must(state.DispatchJob{Namespace: "default", JobID: "web-report", RunID: id, Time: w.now})
	if run := w.snap().Job("default", id); run.ScheduleOf != "web" || run.TaskGroups[0].Count != 1 {
		t.Errorf("the run is %+v", run)
	}
}

func TestInvalidSchedule(t *testing.T) {
	w := newScheduledWorld(t)
	for want, edit := range map[string]groupEdit{
		"count = 0":    func(_ *state.Job, g *state.TaskGroup) { g.Count = 1 },
		"service jobs": func(j *state.Job, _ *state.TaskGroup) { j.Type = state.JobTypeSystem },
		"deployments":  func(_ *state.Job, g *state.TaskGroup) { g.Update.MaxParallel = 0 },
		"valid job ID": func(_ *state.Job, g *state.TaskGroup) { g.Name = "a b" },
		"nightly":      func(_ *state.Job, g *state.TaskGroup) { g.Schedule = &state.GroupSchedule{Cron: "nightly"} },
		"with per_alloc": func(_ *state.Job, g *state.TaskGroup) {
			g.Volumes = map[string]state.VolumeRequest{"v": {Source: "v", PerAlloc: true}}
		},
	} {
		j := *w.web()
		j.TaskGroups = slices.Clone(j.TaskGroups)
		edit(&j, &j.TaskGroups[1])
		if err := j.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestStoppedScheduleSurvivesReleases(t *testing.T) {
	w := newScheduledWorld(t)
	stop := func() { w.must(state.StopJob{Namespace: "default", JobID: "web-report", Time: w.now}) }
	stop()
	w.deploy("v1")
	w.wantScheduled("")

	w.deploy("v2")
	w.exit(0)
	w.respond(state.PreparationStatus{Ready: true})
	w.wantScheduled("")
	if !w.periodic().Stays() {
		t.Error("garbage collection would delete the job, and the next release would start it")
	}

	w.must(state.RegisterJob{Job: w.periodic(), Time: w.now})
	w.wantScheduled("v2")
	w.deploy("v2")
	w.wantScheduled("v2")

	stop()
	w.applyEdited(func(j *state.Job) { j.TaskGroups[1].Schedule = &state.GroupSchedule{Cron: "@hourly"} })
	w.wantScheduled("v2")
}

func TestScheduleStopsWithItsJob(t *testing.T) {
	w := newScheduledWorld(t)
	w.must(state.StopJob{Namespace: "default", JobID: "web-report", Time: w.now})

	w.must(state.StopJob{Namespace: "default", JobID: "web", Time: w.now})
	if w.periodic().Stays() {
		t.Error("the periodic job would outlive its job")
	}
	w.settle()
	w.deploy("v2")
	w.wantScheduled("")
	w.exit(0)
	w.wantScheduled("v2")
	w.must(state.StopJob{Namespace: "default", JobID: "web", Time: w.now})
	w.wantScheduled("")

	w.must(state.StopJob{Namespace: "default", JobID: "web", Purge: true, Time: w.now})
	if j := w.periodic(); j != nil && !j.Purge {
		t.Error("the periodic job outlives the purge of its job")
	}
}

func TestScheduleInStack(t *testing.T) {
	w := newScheduledWorld(t)
	w.applyEdited(func(*state.Job) {})
	w.applyEdited(func(*state.Job) {})
	if k := w.snap().Stack("default", "shop"); len(k.Versions) != 1 || len(k.Versions[0].Jobs) != 1 {
		t.Errorf("the stack is %+v", k)
	}

	w.applyEdited(func(j *state.Job) { j.TaskGroups[1].Schedule = &state.GroupSchedule{Cron: "@hourly"} })
	w.want(1, "v1") // no second migration
	if j := w.periodic(); j.Periodic.Spec != "@hourly" || j.Stack != "shop" {
		t.Errorf("the periodic job is %+v in stack %q", j.Periodic, j.Stack)
	}

	w.applyEdited(func(j *state.Job) { j.TaskGroups = j.TaskGroups[:1] })
	w.wantScheduled("")
	w.must(state.RevertStack{Namespace: "default", Name: "shop", Time: w.now})
	w.settle()
	w.wantScheduled("v1")
	if got := w.periodic().Periodic.Spec; got != "0 3 * * *" {
		t.Errorf("the schedule is %q after the revert", got)
	}
}

func TestScheduleKeepsItsName(t *testing.T) {
	refused := func(w beforeWorld, j *state.Job) {
		t.Helper()
		if err, _ := w.try(state.RegisterJob{Job: j, Time: w.now}).(error); !errors.Is(err, state.ErrConflict) {
			t.Errorf("registering %s: got %v, want a conflict", j.ID, err)
		}
	}
	w := newBeforeWorld(t, withReport)
	refused(w, job("web-report"))

	w = newScheduledWorld(t)
	edited := *w.periodic()
	w.must(state.RegisterJob{Job: &edited, Time: w.now})
	edited.Priority++
	refused(w, &edited)

	w.register(job("shop-report", func(j *state.Job) { j.ScheduleOf = "shop" }))
	shop := *w.web()
	shop.ID = "shop"
	refused(w, &shop)
}
