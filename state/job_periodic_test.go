package state

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// startsRuns returns a batch job that launches runs.
func startsRuns(id string, change func(*Job)) *Job {
	j := testJob(id, 1)
	j.Type = JobTypeBatch
	change(j)
	return j
}

func backup(p Periodic) *Job {
	p.Spec, p.Enabled = "* * * * *", true
	return startsRuns("backup", func(j *Job) { j.Periodic = &p })
}

func convert(p ParameterizedJob) *Job {
	return startsRuns("convert", func(j *Job) {
		j.ParameterizedJob = &p
		j.Meta = map[string]string{"a": "1"}
	})
}

// launch launches a periodic job for a slot, as a leader with the current state would.
func (h *testStore) launch(slot int64) (LaunchJobs, LaunchResult) {
	j := h.snap().Job("default", "backup")
	cmd := LaunchJobs{Term: testTerm, Launches: []Launch{{
		Namespace: "default", JobID: "backup", JobModifyIndex: j.JobModifyIndex, Until: j.Runs.Until, Slot: slot,
	}}}
	return cmd, h.must(cmd).(LaunchResult)
}

// TestEachSlotIsLaunchedOnce checks that duplicate and stale launches start nothing.
func TestEachSlotIsLaunchedOnce(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: backup(Periodic{}), Time: int64(30 * time.Second)})
	if got := h.snap().Job("default", "backup").Runs.Until; got != 30 {
		t.Fatalf("the schedule starts at %d", got)
	}
	cmd, first := h.launch(60)
	again := h.must(cmd)
	run := h.snap().Job("default", "backup/periodic-60")
	if first.Started != 1 || again != any(LaunchResult{}) || run == nil || run.ParentID != "backup" ||
		run.StartsRuns() || run.Runs != nil || h.snap().JobStatus(run) != JobStatusPending {
		t.Fatalf("first %+v, again %+v: %+v", first, again, run)
	}
	late, _ := h.launch(120)
	changed := backup(Periodic{TimeZone: "Europe/Berlin"})
	h.must(RegisterJob{Job: changed, Time: int64(150 * time.Second)})
	late.Launches[0].Until = 150
	if got := h.must(late); got != any(LaunchResult{}) {
		t.Errorf("decided before the job was changed: %+v", got)
	}
	h.must(DispatchJob{Namespace: "default", JobID: "backup", RunID: PeriodicID("backup", 180)})
	if _, got := h.launch(180); got.Started != 0 || h.snap().Job("default", "backup").Runs.Until != 180 {
		t.Errorf("a run was forced in the same second: %+v", got)
	}
	h.must(StopJob{Namespace: "default", JobID: "backup", Time: int64(200 * time.Second)})
	if _, got := h.launch(240); got != (LaunchResult{}) {
		t.Errorf("a stopped job: %+v", got)
	}
	h.must(RegisterJob{Job: changed, Time: int64(300 * time.Second)})
	if got := *h.snap().Job("default", "backup").Runs; got != (Runs{Until: 300, History: got.History}) {
		t.Errorf("a restarted job must not catch up on missed runs: %+v", got)
	}
	if got := len(h.snap().JobVersions("default", "backup")); got != 2 {
		t.Errorf("%d versions: runs must not create versions", got)
	}
}

// TestUnchangedScheduleKeepsOverdueRuns checks that a new version with the same schedule still launches overdue runs,
// while a new schedule starts now.
func TestUnchangedScheduleKeepsOverdueRuns(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: backup(Periodic{}), Time: int64(30 * time.Second)})
	next := backup(Periodic{})
	next.Priority = 60
	h.must(RegisterJob{Job: next, Time: int64(61 * time.Second)})
	if got := h.snap().Job("default", "backup").Runs.Until; got != 30 {
		t.Errorf("the run at 60 is overdue, but the schedule was processed until %d", got)
	}
	h.must(RegisterJob{Job: backup(Periodic{ProhibitOverlap: true}), Time: int64(62 * time.Second)})
	if got := h.snap().Job("default", "backup").Runs.Until; got != 62 {
		t.Errorf("a new schedule must start now, got %d", got)
	}
}

func TestOverlap(t *testing.T) {
	for _, c := range []struct {
		p    Periodic
		want LaunchResult // while a run is active
	}{
		{Periodic{}, LaunchResult{Started: 1}},
		{Periodic{ProhibitOverlap: true}, LaunchResult{Skipped: 1}},
		{Periodic{Overlap: OverlapReplace}, LaunchResult{}},
	} {
		h := newTestStore(t).raise()
		n := h.node("n1")
		h.must(RegisterJob{Job: backup(c.p)})
		h.launch(60)
		a := h.place(h.snap().Job("default", "backup/periodic-60"), 0, n.ID)
		if _, got := h.launch(120); got != c.want {
			t.Errorf("%+v: got %+v, want %+v", c.p, got, c.want)
		}
		if got := h.snap().Job("default", "backup").Runs; got.Skipped != (c.want.Skipped > 0) {
			t.Errorf("%+v: %+v", c.p, got)
		}
		h.report(a, 1, ClientComplete)
		if _, got := h.launch(180); got.Started != 1 {
			t.Errorf("%+v: after the run has finished: %+v", c.p, got)
		}
	}
}

func TestDispatch(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: convert(ParameterizedJob{Payload: PayloadOptional, MetaRequired: []string{"format"},
		MetaOptional: []string{"a"}})})
	good := DispatchJob{Namespace: "default", JobID: "convert", RunID: DispatchID("convert", "", 60, "01234567"),
		Meta: map[string]string{"format": "png", "a": "2"}, Payload: "eA==", IdempotencyToken: "t", RequestID: "r"}
	first := h.must(good).(RegisterJobResult)
	run := h.snap().Job("default", first.JobID)
	if run.ID != "convert/dispatch-60-01234567" || !run.Dispatched() || run.Meta["a"] != "2" || run.Payload != "eA==" ||
		h.snap().Job("default", "convert").Meta["a"] != "1" {
		t.Errorf("run %+v", run)
	}
	if again := h.must(good); again != any(first) {
		t.Errorf("the same request: %+v, want %+v", again, first)
	}
	good.RequestID = ""
	good.RunID = DispatchID("convert", "", 61, "01234567")
	if again := h.must(good).(RegisterJobResult); again.JobID != first.JobID || again.Changed {
		t.Errorf("the same token: %+v", again)
	}
	for want, change := range map[string]func(*DispatchJob){
		"missing required meta keys: format": func(c *DispatchJob) { c.Meta = nil },
		"unknown meta keys: x (allowed: form": func(c *DispatchJob) {
			c.Meta = map[string]string{"format": "", "x": ""}
		},
		"invalid run ID": func(c *DispatchJob) { c.RunID = "other/dispatch-1-1" },
		"already exists": func(c *DispatchJob) {
			c.RunID, c.IdempotencyToken = first.JobID, ""
		},
	} {
		bad := good
		change(&bad)
		if err, _ := h.try(bad).(error); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	h.must(StopJob{Namespace: "default", JobID: "convert"})
	h.mustFail(good, ErrConflict)
	h.mustFail(DispatchJob{Namespace: "default", JobID: "none"}, ErrNotFound)
	if h.snap().JobStatus(run) != JobStatusPending {
		t.Error("a run must outlive its parent")
	}
}

// TestJobKindCannotChange checks that a regular job cannot become periodic or parameterized, and vice versa.
func TestJobKindCannotChange(t *testing.T) {
	h := newTestStore(t).raise()
	plain := startsRuns("backup", func(*Job) {})
	h.must(RegisterJob{Job: plain})
	h.mustFail(RegisterJob{Job: backup(Periodic{})}, ErrConflict)
	h.must(StopJob{Namespace: "default", JobID: "backup", Purge: true})
	h.must(RegisterJob{Job: backup(Periodic{})})
	h.mustFail(RegisterJob{Job: plain}, ErrConflict)
	old := newTestStore(t)
	old.mustFail(RegisterJob{Job: backup(Periodic{})}, ErrLevel)
	if err := (DispatchJob{RunID: "x", Payload: "?"}).validate(); !errors.Is(err, ErrInvalid) {
		t.Errorf("got %v", err)
	}
}

func TestOnlyRunsHaveTheIdentityOfTheirParent(t *testing.T) {
	for id, want := range map[string]string{
		"report/dispatch-1-a": "report", "report/periodic-1": "report", "other": "other", "report/x": "report/x",
	} {
		if got := (&Job{ID: id, ParentID: "report"}).IdentityID(); got != want {
			t.Errorf("%s has the identity %s, want %s", id, got, want)
		}
	}
}
