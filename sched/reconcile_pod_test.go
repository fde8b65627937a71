package sched

import (
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestOldPodDoesNotStartOnChangedData(t *testing.T) {
	c := statetest.New(t)
	c.Job.TaskGroups[0].Pod = &state.Pod{}
	d := &jobDiff{snap: c.Snapshot(), job: c.Job, comparisons: map[comparison]bool{}}
	spec := &groupSpec{job: c.Job, group: &c.Job.TaskGroups[0]}

	migrating := c.AddAlloc(c.Job, "b")
	migrating.JobVersion++
	old, updated := slot{live: []*state.Alloc{c.Alloc}}, slot{live: []*state.Alloc{migrating}}
	vacated := slot{stopped: c.Alloc}

	for name, tc := range map[string]struct {
		slots []slot // the first one is empty
		want  bool
	}{
		"scaled up onto a volume of unknown history": {[]slot{{}, old, updated}, false},
		"only the new version runs":                  {[]slot{vacated, updated}, false},
		"the new version has crashed":                {[]slot{vacated, {terminal: migrating}}, false},
		"the old version still runs":                 {[]slot{vacated, old, updated}, true},
		"the new version has not started":            {[]slot{vacated}, true},
	} {
		g := &groupDiff{spec: spec, olderVersions: olderVersions{fallback: spec}, slots: tc.slots}
		if got := g.mayFallBack(d, &g.slots[0]); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}
