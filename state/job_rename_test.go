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
		h.place(old, 0, "n1", 20001)

		h.must(ApplyJobs{
			Jobs:  []AppliedJob{{Job: testJob("unrelated", 1)}, {Job: withHosts("default", "new", "example.com")}},
			Stops: []JobAt{{"default", "old", old.JobModifyIndex}},
		})
		old = h.snap().Job("default", "old")
		if !slices.Equal(old.ReplacedBy, want) {
			t.Errorf("level %d: replaced by %q, want %q", level, old.ReplacedBy, want)
		}

		h.must(StopJob{Namespace: "default", JobID: "old"})
		if got := h.snap().Job("default", "old").ReplacedBy; got != nil {
			t.Errorf("after a user's stop: replaced by %q", got)
		}
	}
}

func TestRenamedJobServesUntilItsAllocationsStop(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	const middleware = "traefik.http.middlewares.office.ipallowlist.sourcerange=10.0.0.0/8"
	old := h.job(withRule("bank", "old", "Host(`a.example.com`)", middleware))
	a := h.place(old, 0, "n1", 20001)
	h.must(ApplyJobs{
		Jobs:  []AppliedJob{{Job: withRule("bank", "new", "Host(`b.example.com`)")}},
		Stops: []JobAt{{"bank", "old", old.JobModifyIndex}},
	})
	wantServing := func(want bool) {
		t.Helper()
		routed := slices.ContainsFunc(h.snap().IngressRoutes(), func(r IngressRoute) bool {
			return r.Route.Rule == "Host(`a.example.com`)"
		})
		if lends := h.snap().Lent().find("bank", "office") != nil; routed != want || lends != want {
			t.Errorf("route: %t, middleware: %t, want %t", routed, lends, want)
		}
	}

	wantServing(true)
	h.wantDenied(withHosts("shop", "other", "a.example.com"), "belongs to another namespace")

	h.report(a, 1, ClientComplete)
	wantServing(false)
	h.job(withHosts("shop", "other", "a.example.com"))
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
