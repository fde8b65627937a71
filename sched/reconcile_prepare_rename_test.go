package sched

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// renamed returns a stored job under another name.
func (w preparingWorld) renamed(from, to string) *state.Job {
	j := *w.snap().Job("default", from)
	j.ClearClusterFields()
	j.ID, j.Name = to, to
	return &j
}

// prune applies jobs and stops others in one step.
func (w preparingWorld) prune(stopped string, jobs ...*state.Job) {
	cmd := state.ApplyJobs{Time: w.now}
	for _, j := range jobs {
		applied := state.AppliedJob{Job: j}
		if old := w.snap().Job("default", j.ID); old != nil {
			applied.JobModifyIndex = old.JobModifyIndex
		}
		cmd.Jobs = append(cmd.Jobs, applied)
	}
	for id := range strings.FieldsSeq(stopped) {
		index := w.snap().Job("default", id).JobModifyIndex
		cmd.Stops = append(cmd.Stops, state.JobAt{Namespace: "default", ID: id, JobModifyIndex: index})
	}
	w.must(cmd)
	w.settle()
}

// respondTo is like respond for any job.
func (w preparingWorld) respondTo(id string, status state.PreparationStatus) []*state.Preparation {
	all := w.snap().Preparations(w.snap().Job("default", id))
	for _, p := range all {
		w.must(state.ReportPreparations{NodeID: p.NodeID, Status: map[string]state.PreparationStatus{p.ID: status}})
	}
	w.settle()
	return all
}

// toRun returns the IDs of the allocations that should run.
func (w preparingWorld) toRun() (ids []string) {
	for a := range w.snap().Allocs() {
		if a.IsToRun() {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

func (w preparingWorld) wantToRun(want []string) {
	w.t.Helper()
	if got := w.toRun(); !slices.Equal(got, want) {
		w.t.Fatalf("%q should run, want %q", got, want)
	}
}

func (w preparingWorld) wantSummary(id, text string) {
	w.t.Helper()
	if c := status.OfJob(w.snap(), w.snap().Job("default", id)); !strings.Contains(c.Summary, text) {
		w.t.Errorf("the condition of %s is %q, want %q", id, c.Summary, text)
	}
}

func (w preparingWorld) wantPlacedAsPrepared(prepared []*state.Preparation) {
	w.t.Helper()
	if len(prepared) == 0 {
		w.t.Fatal("nothing was prepared")
	}
	for _, p := range prepared {
		a := w.latest(state.CopyName(p.JobID, p.TaskGroup, p.Index))
		if a.NodeID != p.NodeID || !a.IsToRun() || w.snap().Alloc(p.Replaces).IsToRun() {
			w.t.Errorf("%+v: got %s on %s, or the old one runs", p, a.ID, a.NodeID)
		}
	}
	if left := w.snap().Preparations(w.snap().Job("default", prepared[0].JobID)); len(left) > 0 {
		w.t.Errorf("%+v is left", left[0])
	}
}

func TestRenamedJobWaitsForPreparation(t *testing.T) {
	edits := updatesThatStopFirst()
	edits["system port"] = func(j *state.Job, g *state.TaskGroup) {
		edits["static port"](j, g)
		j.Type, g.Count = state.JobTypeSystem, 1
	}
	for _, name := range []string{"no surge", "singleton", "ordered", "system port", "full", "static port"} {
		t.Run(name, func(t *testing.T) {
			w := newPreparingWorld(t, edits[name])
			before := w.toRun()
			w.prune("web", w.renamed("web", "two"))
			w.wantSummary("two", "is fetching the images and secrets of two.web[0]")
			w.respondTo("two", state.PreparationStatus{Error: "refused", Failed: true})
			w.wantToRun(before)
			w.wantSummary("two", "cannot start: refused")
			w.wantSummary("web", "running until replaced by two")
			if e := Explain(w.snap(), "default", "two", w.now); e.Groups[0].Unplaced > 0 {
				t.Errorf("the explanation blames the old job's resources: %+v", e.Groups[0])
			}

			w.prune("two", w.renamed("two", "web"))
			w.wantToRun(before)

			w.prune("web", w.renamed("web", "two"))
			w.prune("two", w.renamed("two", "three"))
			w.now += int64(time.Hour)
			w.settle()
			w.wantToRun(before)
			w.wantPlacedAsPrepared(w.respondTo("three", state.PreparationStatus{Ready: true}))
		})
	}
}

func TestJobThatWasAppliedBeforeThePruneIsAwaited(t *testing.T) {
	for _, count := range []int{1, 3} { // it is pending on another node, or blocked
		w := newPreparingWorld(t, func(j *state.Job, g *state.TaskGroup) {
			updatesThatStopFirst()["static port"](j, g)
			g.Count = count
		})
		next := w.renamed("web", "two")
		w.register(next)
		w.converge()

		before := w.toRun()
		w.must(state.ApplyJobs{
			Jobs:  []state.AppliedJob{{Job: next, JobModifyIndex: w.snap().Job("default", "two").JobModifyIndex}},
			Stops: []state.JobAt{{Namespace: "default", ID: "web", JobModifyIndex: w.web().JobModifyIndex}},
		})
		w.converge()
		w.wantToRun(before)

		w.respondTo("two", state.PreparationStatus{Ready: true})
		w.wantSummary("web", "stopped")
		w.wantSummary("two", "serving")
	}
}

func TestRenamedJobWaitsForCapacity(t *testing.T) {
	w := newPreparingWorld(t, withoutSurge)
	before, next := w.toRun(), w.renamed("web", "two")
	next.Datacenters = []string{"nowhere"}
	w.prune("web", next)
	w.wantToRun(before)
	w.wantSummary("two", "cannot be placed")

	for _, id := range before { // its tasks restart
		w.reportHealth(w.snap().Alloc(id), state.ClientPending, state.HealthStarting)
	}
	w.converge()
	w.wantToRun(before)
}

func TestRenamedJobReceivesVariables(t *testing.T) {
	base, put, renew := variableWorld(t)
	w := preparingWorld{world: base}
	w.must(state.ApplyJobs{
		Jobs:  []state.AppliedJob{{Job: w.renamed("web", "two")}},
		Stops: []state.JobAt{{Namespace: "default", ID: "web", JobModifyIndex: w.web().JobModifyIndex}},
	})

	put("app/db")
	if got := renew(); len(got) != 1 {
		t.Errorf("got grants for %q, want one", got)
	}
}

func TestRenamedJobWaitsForItsDependency(t *testing.T) {
	w := newPreparingWorld(t, withoutSurge)
	w.register(job("db", func(j *state.Job) {
		task := &j.TaskGroups[0].Tasks[0]
		task.Name, task.Config["image"] = "postgres", "v1"
	}))
	w.settle()

	before, next := w.toRun(), w.renamed("web", "web2")
	next.DependsOn = []state.Dependency{{Job: "db2", Condition: state.DependsStarted}}
	w.prune("web db", next, w.renamed("db", "db2"))
	prepared := w.respondTo("web2", state.PreparationStatus{Ready: true})
	w.wantToRun(before)

	w.respondTo("db2", state.PreparationStatus{Ready: true})
	w.wantPlacedAsPrepared(prepared)
}

func TestHeldGroupCountsAsServing(t *testing.T) {
	w := newPreparingWorld(t, updatesThatStopFirst()["renamed together"])
	w.deploy("v2")
	w.respond(state.PreparationStatus{Error: "refused"})
	if c := status.OfJob(w.snap(), w.web()); c.Ready != 2 || c.Wanted != 2 {
		t.Errorf("got %+v, want 2 of 2 ready", c)
	}

	problems := Overview(w.snap(), healthyServers(), allNamespaces, w.now+int64(time.Hour)).Problems
	if len(problems) != 1 || problems[0].Kind != state.ProblemRollout {
		t.Errorf("got %+v, want only the preparation", problems)
	}
}

func TestRescheduleWaitsForPreparation(t *testing.T) {
	edits := updatesThatStopFirst()
	edits["canary"] = func(_ *state.Job, g *state.TaskGroup) { g.Update.Canary = 1 }
	for _, name := range []string{"no surge", "singleton", "system", "full", "static port", "canary"} {
		t.Run(name, func(t *testing.T) {
			w := newPreparingWorld(t, edits[name])
			if name == "canary" {
				w.deploy("v2")
			}

			before := w.toRun()
			w.must(state.StopAlloc{AllocID: w.latest("web.web[0]").ID, PrepareFirst: true})
			w.settle()
			w.respond(state.PreparationStatus{Error: "refused", Failed: true})
			w.wantToRun(before)
			w.wantSummary("web", "cannot start: refused")
			w.wantPlacedAsPrepared(w.respond(state.PreparationStatus{Ready: true}))
		})
	}
}

func TestRescheduleWaitsForCapacity(t *testing.T) {
	w := newPreparingWorld(t, updatesThatStopFirst()["other node"])
	before := w.toRun()
	w.must(state.SetDrain{NodeID: "n1", Drain: &state.Drain{}, Time: w.now})
	w.must(state.StopAlloc{AllocID: before[0], PrepareFirst: true})
	w.settle()
	w.wantToRun(before)
}

func TestOperatorEndsWaitForPreparation(t *testing.T) {
	for _, renames := range []bool{true, false} {
		for _, action := range []string{"alloc stop", "job stop", "drain"} {
			w := newPreparingWorld(t, withoutSurge)
			a := w.latest("web.web[0]")
			if renames {
				w.prune("web", w.renamed("web", "two"))
			} else {
				w.must(state.StopAlloc{AllocID: a.ID, PrepareFirst: true})
				w.settle()
			}

			switch action {
			case "alloc stop":
				w.must(state.StopAlloc{AllocID: a.ID})
			case "job stop":
				w.must(state.StopJob{Namespace: "default", JobID: "web"})
			case "drain":
				deadline := w.now + int64(time.Hour)
				w.must(state.SetDrain{NodeID: a.NodeID, Drain: &state.Drain{Deadline: deadline}, Time: w.now})
				w.settle()
				w.wantToRun([]string{a.ID})
				w.now = deadline
			}
			w.settle()
			if w.snap().Alloc(a.ID).IsToRun() {
				t.Errorf("%s, renamed = %t: the allocation keeps running", action, renames)
			}
		}
	}
}
