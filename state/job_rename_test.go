package state

import (
	"slices"
	"testing"
)

func TestRenameIsRecordedFromLevel6(t *testing.T) {
	for level, want := range map[int][]string{5: nil, 6: {"new"}} {
		h := newTestStore(t)
		h.must(RaiseLevel{Term: h.snap().LeadTerm(), Level: level})
		h.must(RegisterNode{Node: testNode("n1")})
		old := h.job(withHosts("default", "old", "example.com"))
		a := h.place(old, 0, "n1", 20001)

		h.must(ApplyJobs{
			Jobs:  []AppliedJob{{Job: testJob("unrelated", 1)}, {Job: withHosts("default", "new", "example.com")}},
			Stops: []JobAt{{"default", "old", old.JobModifyIndex}},
		})
		old = h.snap().Job("default", "old")
		if !slices.Equal(old.ReplacedBy, want) {
			t.Errorf("level %d: replaced by %q, want %q", level, old.ReplacedBy, want)
		}
		if old.keepsRoutes([]Offer{{Alloc: a}}) != (want != nil) || old.keepsRoutes(nil) {
			t.Errorf("level %d: the routes do not last as long as the allocation waits", level)
		}

		h.must(StopJob{Namespace: "default", JobID: "old"})
		if got := h.snap().Job("default", "old").ReplacedBy; got != nil {
			t.Errorf("after a user's stop: replaced by %q", got)
		}
	}
}

func TestStopOverridesReschedule(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterNode{Node: testNode("n1")})
	a := h.place(h.job(testJob("a", 1)), 0, "n1")

	reschedule := StopAlloc{AllocID: a.ID, PrepareFirst: true}
	if got := levelOf(reschedule); got != 6 {
		t.Errorf("got level %d, want 6", got)
	}
	for i, c := range []StopAlloc{reschedule, {AllocID: a.ID}, reschedule} {
		h.must(c)
		if got := h.snap().Alloc(a.ID); !got.Migrate || got.MustMigrate() != (i > 0) {
			t.Errorf("step %d: Migrate = %t, PrepareFirst = %t", i, got.Migrate, got.PrepareFirst)
		}
	}
}
