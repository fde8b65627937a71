package state

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// applyCommand returns an ApplyJobs command with the current indexes of the given jobs and stops.
func (h *testStore) applyCommand(stack string, jobs []*Job, stops ...string) ApplyJobs {
	c := ApplyJobs{Stack: stack, Namespace: "default"}
	at := func(id string) uint64 {
		if j := h.snap().Job("default", id); j != nil {
			return j.JobModifyIndex
		}
		return 0
	}
	for _, j := range jobs {
		c.Jobs = append(c.Jobs, AppliedJob{Job: j, JobModifyIndex: at(j.ID)})
	}
	for _, id := range stops {
		c.Stops = append(c.Stops, JobAt{"default", id, at(id)})
	}
	if k := h.snap().Stack("default", stack); k != nil {
		c.StackModifyIndex = k.ModifyIndex
	}
	return c
}

// jobSummary describes the versions of jobs and whether they are stopped.
func (h *testStore) jobSummary(ids ...string) string {
	var out []string
	for _, id := range ids {
		switch j := h.snap().Job("default", id); {
		case j == nil:
			out = append(out, id+" none")
		case j.Stop:
			out = append(out, fmt.Sprintf("%s %d stopped", id, j.Version))
		default:
			out = append(out, fmt.Sprintf("%s %d", id, j.Version))
		}
	}
	return strings.Join(out, ", ")
}

// TestApplyJobsIsAtomic checks that one invalid job prevents all registrations and stops.
func TestApplyJobsIsAtomic(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: testJob("old", 1)})
	lost := testJob("b", 1)
	lost.NodePool = "nowhere"
	h.mustFail(h.applyCommand("shop", []*Job{testJob("a", 1), lost}, "old"), ErrInvalid)
	h.mustFail(h.applyCommand("", []*Job{testJob("a", 1), testJob("a", 2)}), ErrInvalid)
	h.mustFail(h.applyCommand("", []*Job{testJob("a", 1)}, "a"), ErrInvalid)
	h.mustFail(h.applyCommand("a b", []*Job{testJob("a", 1)}), ErrInvalid)
	h.mustFail(ApplyJobs{}, ErrLimit)
	h.mustFail(ApplyJobs{Jobs: make([]AppliedJob, maxApplied+1)}, ErrLimit)
	h.mustFail(ApplyJobs{Jobs: make([]AppliedJob, 1)}, ErrInvalid)
	elsewhere := testJob("c", 1)
	elsewhere.Namespace = "other"
	h.mustFail(h.applyCommand("shop", []*Job{elsewhere}), ErrInvalid)
	h.must(h.applyCommand("shop", []*Job{testJob("a", 1), testJob("b", 1)}, "old"))
	if got, want := h.jobSummary("a", "b", "old"), "a 0, b 0, old 0 stopped"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestApplyJobsReportsConflicts checks that the second of two concurrent applies fails with a list of the first one's
// changes.
func TestApplyJobsReportsConflicts(t *testing.T) {
	h := newTestStore(t).raise()
	for _, id := range []string{"changed", "deleted", "stopped", "same"} {
		h.must(RegisterJob{Job: testJob(id, 1)})
	}
	jobs := []*Job{testJob("changed", 2), testJob("deleted", 2), testJob("created", 2), testJob("same", 2)}
	first := h.applyCommand("shop", jobs, "stopped")
	second := h.applyCommand("shop", jobs, "stopped")
	h.must(StopJob{Namespace: "default", JobID: "deleted", Purge: true})
	h.mustFail(first, ErrIndexMismatch)
	first.Jobs = append(first.Jobs[:1:1], first.Jobs[2])
	h.must(first)
	err, _ := h.try(second).(error)
	if !errors.Is(err, ErrIndexMismatch) {
		t.Fatal(err)
	}
	for _, want := range []string{
		`stack "shop" was updated`, `job "changed" was changed (now at version 1)`,
		`job "deleted" was deleted`, `job "created" was created`, `job "stopped" was stopped`,
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is missing in: %v", want, err)
		}
	}
	if strings.Contains(err.Error(), `"same"`) {
		t.Errorf("the error names an unchanged job: %v", err)
	}
	if got := h.jobSummary("same"); got != "same 0" {
		t.Errorf("the failed apply changed the state: %s", got)
	}
}

// TestApplyJobsThatDepend checks that dependencies are validated against the state after the apply, regardless of job
// order.
func TestApplyJobsThatDepend(t *testing.T) {
	h := newTestStore(t).raise()
	waits := func(id, on string) *Job {
		j := testJob(id, 1)
		j.DependsOn = []Dependency{{Job: on, Condition: DependsHealthy}}
		return j
	}
	h.must(h.applyCommand("shop", []*Job{waits("a", "b"), testJob("b", 1)}))
	h.mustFail(h.applyCommand("shop", []*Job{waits("a", "b"), waits("b", "a")}), ErrConflict)
	h.must(h.applyCommand("shop", []*Job{waits("b", "a"), testJob("a", 1)}))
	h.must(RevertStack{Namespace: "default", Name: "shop"})
}

// TestStackOwnsItsJobs checks that a stack cannot take another stack's running job, and that updating a single job
// keeps it in its stack.
func TestStackOwnsItsJobs(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: testJob("a", 1)})
	h.must(h.applyCommand("shop", []*Job{testJob("a", 1), testJob("b", 1)}))
	if got := h.jobSummary("a"); got != "a 0" {
		t.Errorf("joining a stack created a version: %s", got)
	}
	h.mustFail(h.applyCommand("other", []*Job{testJob("c", 1), testJob("b", 2)}), ErrConflict)
	h.must(RegisterJob{Job: testJob("b", 3)})
	h.must(h.applyCommand("", []*Job{testJob("a", 3)}))
	for _, id := range []string{"a", "b"} {
		if j := h.snap().Job("default", id); j.Stack != "shop" || j.Version != 1 {
			t.Errorf("job %s: version %d of stack %q", id, j.Version, j.Stack)
		}
	}
	h.must(StopJob{Namespace: "default", JobID: "b"})
	h.must(h.applyCommand("other", []*Job{testJob("b", 3)}))
	h.mustFail(RevertStack{Namespace: "default", Name: "shop", Version: 0}, ErrConflict)
}

// TestRevertStack checks that a revert restores every job, including purged ones, and stops jobs that were added later.
func TestRevertStack(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(h.applyCommand("shop", []*Job{testJob("a", 1), testJob("b", 1)}))
	h.must(h.applyCommand("shop", []*Job{testJob("a", 1), testJob("b", 1)}))
	if k := h.snap().Stack("default", "shop"); len(k.Versions) != 1 {
		t.Errorf("an unchanged apply created a version: %+v", k)
	}
	h.must(h.applyCommand("shop", []*Job{testJob("a", 2), testJob("c", 1)}, "b"))
	for i := range 2 * maxVersions {
		h.must(RegisterJob{Job: testJob("a", i+3), Scales: true})
	}
	h.must(StopJob{Namespace: "default", JobID: "b", Purge: true})
	h.mustFail(RevertStack{Namespace: "default", Name: "shop", Version: 7}, ErrNotFound)
	h.mustFail(RevertStack{Namespace: "default", Name: "none"}, ErrNotFound)
	h.must(RevertStack{Namespace: "default", Name: "shop", Version: 0})
	if got, want := h.jobSummary("a", "b", "c"), "a 14, b 1, c 0 stopped"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if a := h.snap().Job("default", "a"); !a.SpecEqual(testJob("a", 1)) || a.Reason == "" {
		t.Errorf("the job was not restored: %+v", a)
	}
	want := StackVersion{Version: 14, Reason: "reverted to version 0", Jobs: []StackJob{{"a", 14}, {"b", 1}}}
	got := h.snap().Stack("default", "shop").Versions[0]
	got.Time = 0
	if cmp.Diff(want, got) != "" {
		t.Error(cmp.Diff(want, got))
	}
}

// TestStackIsDeletedWithItsJobs checks that a stack is deleted with its last job, along with the job versions that only
// it retained.
func TestStackIsDeletedWithItsJobs(t *testing.T) {
	h := newTestStore(t).raise()
	for i := range maxStackVersions + 3 {
		h.must(h.applyCommand("shop", []*Job{testJob("a", i), testJob("b", 1)}))
	}
	if k := h.snap().Stack("default", "shop"); len(k.Versions) != maxStackVersions || k.Versions[0].Version != 12 {
		t.Errorf("%+v", k)
	}
	if n := len(h.snap().JobVersions("default", "a")); n != maxStackVersions {
		t.Errorf("%d versions are kept, want %d", n, maxStackVersions)
	}
	h.must(StopJob{Namespace: "default", JobID: "a", Purge: true})
	if h.snap().Stack("default", "shop") == nil {
		t.Fatal("b still belongs to it")
	}
	h.must(StopJob{Namespace: "default", JobID: "b", Purge: true})
	if s := h.snap(); s.Stack("default", "shop") != nil || len(s.JobVersions("default", "a")) > 0 {
		t.Error("the stack or its job versions remain")
	}
}

// TestLargeApply checks that hundreds of jobs fit into one entry, and that larger applies are rejected.
func TestLargeApply(t *testing.T) {
	var c ApplyJobs
	for i := range maxApplied {
		c.Jobs = append(c.Jobs, AppliedJob{Job: testJob(fmt.Sprintf("job-%d", i), i%50+1)})
	}
	data, err := EncodeCompact(c)
	if err != nil || KindOf(data) != "ApplyJobs" {
		t.Fatal(KindOf(data), err)
	}
	t.Logf("%d jobs: %d KiB", len(c.Jobs), len(data)>>10)
	back, err := Decode(data)
	if err != nil || cmp.Diff(Command(c), back) != "" {
		t.Fatal(err, cmp.Diff(Command(c), back))
	}
	if _, err := Decode(data[:len(data)/2]); !errors.Is(err, ErrInvalid) {
		t.Errorf("half of it: %v", err)
	}
	for i := range c.Jobs {
		c.Jobs[i].Job.Meta = map[string]string{"text": strings.Repeat("x", 8<<10)}
	}
	if _, err := EncodeCompact(c); !errors.Is(err, ErrLimit) {
		t.Errorf("too much: %v", err)
	}
}
