package state

import (
	"strings"
	"testing"
)

// TestSubmissions checks that a job's source is stored with its version and deleted with it.
func TestSubmissions(t *testing.T) {
	h := newTestStore(t).raise()
	register := func(count int, source string) {
		h.must(RegisterJob{Job: testJob("a", count), Submission: &Submission{Source: source, Format: FormatHCL}})
	}
	kept := func(version uint64) string {
		s := h.snap().Submission("default", "a", version)
		if s == nil {
			return ""
		}
		return s.Source
	}
	register(1, "one")
	register(1, "one, with a comment")
	h.must(RegisterJob{Job: testJob("a", 1)}) // the same job without a source
	if got := kept(0); got != "one, with a comment" {
		t.Errorf("version 0: %q", got)
	}
	register(2, strings.Repeat("x", MaxSubmissionBytes+1))
	h.must(RegisterJob{Job: testJob("a", 3)})
	if kept(1) != "" || kept(2) != "" {
		t.Errorf("versions 1 and 2 have %.9q and %.9q", kept(1), kept(2))
	}
	for i := range maxVersions {
		register(10+i, "more")
	}
	if kept(0) != "" || kept(3) != "more" {
		t.Errorf("version 0 was pruned but has source %q; version 3 has %q", kept(0), kept(3))
	}
	h.must(StopJob{Namespace: "default", JobID: "a", Purge: true})
	for _, table := range h.snap().Tables() {
		if table.Table.String() == "submissions" && table.Rows > 0 {
			t.Errorf("%d submissions outlived their job", table.Rows)
		}
	}
}

// TestSubmissionsOfAStack checks that reverting a stack restores the sources of its jobs.
func TestSubmissionsOfAStack(t *testing.T) {
	h := newTestStore(t).raise()
	for i, source := range []string{"first", "second"} {
		at, stack := uint64(0), uint64(0)
		if i > 0 {
			at = h.snap().Job("default", "a").JobModifyIndex
			stack = h.snap().Stack("default", "s").ModifyIndex
		}
		h.must(ApplyJobs{Stack: "s", Namespace: "default", StackModifyIndex: stack, Jobs: []AppliedJob{{
			Job: testJob("a", i+1), JobModifyIndex: at, Submission: &Submission{Source: source, Format: FormatHCL},
		}}})
	}
	h.must(RevertStack{Namespace: "default", Name: "s"})
	if s := h.snap().Submission("default", "a", 2); s == nil || s.Source != "first" {
		t.Errorf("got %+v", s)
	}
}
