package state

import (
	"errors"
	"testing"
)

func TestOriginCheckDetectsConcurrentApply(t *testing.T) {
	h := newTestStore(t).raise()
	stored := h.job(testJob("blue", 1))
	before := &OriginCheck{Index: h.snap().Index()}

	blue := testJob("blue", 1)
	blue.Origin = &Origin{Kind: "Deployment"}
	h.must(ApplyJobs{Jobs: []AppliedJob{{Job: blue, JobModifyIndex: stored.JobModifyIndex}}, Origins: before})
	s := h.snap()
	j := s.Job("default", "blue")
	if j.Version != 0 || j.Origin == nil || s.JobVersion("default", "blue", 0).Origin == nil {
		t.Errorf("version %d has the origin %v, want it in version 0", j.Version, j.Origin)
	}

	green := ApplyJobs{Jobs: []AppliedJob{{Job: testJob("green", 1)}}, Origins: before}
	_, result := s.With(s.Index()+1, s.LeadTerm(), green)
	if err, _ := result.(error); !errors.Is(err, ErrIndexMismatch) {
		t.Errorf("got %v for an outdated check", result)
	}

	green.Origins = &OriginCheck{Index: s.Index()}
	h.must(green)
}

func TestOriginCheckClosesPrunedJob(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	old := h.job(withHosts("default", "old", "example.com"))
	h.place(old, 0, "n1", 20001)

	h.must(ApplyJobs{
		Jobs:    []AppliedJob{{Job: withHosts("default", "new", "example.com")}},
		Stops:   []JobAt{{"default", "old", old.JobModifyIndex}},
		Origins: &OriginCheck{Close: []JobKey{{"default", "old"}}},
	})
	if got := h.snap().Job("default", "old").ReplacedBy; got != nil {
		t.Errorf("the job keeps running for %q", got)
	}
}
