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

func TestAutoscalerKeepsCountOfZero(t *testing.T) {
	for stored, want := range map[int]int{0: 0, 1: 2, 3: 3} {
		j := testJob("web", 2)
		j.Origin = &Origin{KeepCount: true}
		group(j).Scaling = &Scaling{Min: 2, Max: 5, Enabled: true, Policy: &ScalingPolicy{}}
		j.InheritCount(testJob("web", stored))
		if got := group(j).Count; got != want || j.HasScaling() != (want > 0) {
			t.Errorf("%d became %d, want %d; scaling: %t", stored, got, want, j.HasScaling())
		}
	}
}

func TestPolicyAdmitsOutdatedPodsByTheirLabels(t *testing.T) {
	for port, want := range map[string]int{"": 0, "81": 1} {
		h := newTestStore(t).raise()
		h.node("n1")
		h.place(h.job(podsWith("v1", "81")), 0, "n1", 20001, 20011)

		s := selecting(port, ServiceSelector{Labels: map[string]string{"version": "v2"}})
		h.job(podsWith("v2", "81", s))
		if got := len(h.snap().clientsOf(ServiceKey{"default", "shop"})); got != want {
			t.Errorf("port %q: %d clients, want %d", port, got, want)
		}
	}
}

func TestKeptCountKeepsSharingVolume(t *testing.T) {
	stored, j := testJob("web", 2), testJob("web", 1)
	group(stored).Volumes = map[string]VolumeRequest{"v": {CapacityMB: 64, AccessMode: "single-node-multi-writer"}}
	j.Origin, group(j).Volumes = &Origin{KeepCount: true}, map[string]VolumeRequest{"v": {CapacityMB: 64}}
	j.InheritCount(stored)
	if !j.SpecEqual(stored) {
		t.Errorf("the job changes: %v", DiffJobs(stored, j))
	}
}

func TestOriginCheckCoversOtherNamespaces(t *testing.T) {
	for _, tc := range []struct {
		stored, applied string
		conflict        bool
	}{{"default", "qa", false}, {"qa", "qa", true}, {"default", "default", true}} {
		h := newTestStore(t).raise()
		check := &OriginCheck{Index: h.snap().Index()}

		blue, green := testJob("blue", 1), testJob("green", 1)
		blue.Origin = &Origin{Objects: []OriginObject{{Name: tc.stored + "/NetworkPolicy/p"}}}
		green.Origin = &Origin{Objects: []OriginObject{{Name: tc.applied + "/NetworkPolicy/p"}}}
		green.Namespace = "qa"
		h.must(ApplyJobs{Jobs: []AppliedJob{{Job: blue}}, Origins: check})

		if err := check.verify(h.snap(), []AppliedJob{{Job: green}}); errors.Is(err, ErrIndexMismatch) != tc.conflict {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}
