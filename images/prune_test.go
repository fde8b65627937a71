package images

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func digest(n int) string { return fmt.Sprintf("sha256:%064x", n+1) }

func TestImageMatcher(t *testing.T) {
	img := &state.Image{Digest: digest(0), Names: []string{"docker.io/library/app:1"}}
	for image, want := range map[string]bool{
		"app:1": true, "docker://app:1": true, "old:2@" + img.Digest: true, img.Digest: true,
		"app:${meta.v}": true, "docker.io/app:${meta.v}": true, "${meta.image}": true, "old@${meta.digest}": true,
		"": false, "app:2": false, "web:${meta.v}": false, "app:1@sha256:" + strings.Repeat("0", 64): false,
	} {
		if got := imageMatcher(image)(img); got != want {
			t.Errorf("%q: got %t, want %t", image, got, want)
		}
	}
}

func TestWarnings(t *testing.T) {
	for name, tt := range map[string]struct {
		count      int
		size       int64
		used       string
		conditions []state.Condition
		want       int
	}{
		"few":       {count: 2, size: 1},
		"many":      {count: warnCount, want: 1},
		"large":     {count: 2, size: warnBytes / 2, want: 1},
		"used":      {count: 2, size: warnBytes / 2, used: digest(0)},
		"full disk": {count: 1, conditions: []state.Condition{{Code: state.ConditionDiskSpaceLow}}, want: 1},
	} {
		c := statetest.New(t, statetest.Stateless)
		c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"image": tt.used}
		c.Node("a").Conditions = tt.conditions
		snap := c.Snapshot()
		for i := range tt.count {
			img := &state.Image{Digest: digest(i), Size: tt.size, Holders: []string{"a"}}
			snap, _ = snap.With(snap.Index()+1, snap.LeadTerm(), state.UpsertImage{Image: img})
		}

		if got := PruneWarnings(snap); len(got) != tt.want {
			t.Errorf("%s: got %+v, want %d", name, got, tt.want)
		}
	}
}

func TestStackKeepsVersionsOfDeletedJob(t *testing.T) {
	c := statetest.New(t, statetest.Stateless)
	snap, job, other := c.Snapshot(), *c.Job, *c.Job
	job.ID, other.ID = "gone", "other"
	for _, cmd := range []state.Command{
		state.ApplyJobs{Jobs: []state.AppliedJob{{Job: &job}, {Job: &other}}, Stack: "shop", Namespace: job.Namespace},
		state.StopJob{Namespace: job.Namespace, JobID: job.ID},
		state.CollectGarbage{Term: snap.LeadTerm(), Jobs: []state.JobKey{{Namespace: job.Namespace, ID: job.ID}}},
	} {
		next, result := snap.With(snap.Index()+1, snap.LeadTerm(), cmd)
		t.Logf("%T: %+v", cmd, result)
		snap = next
	}

	gone := func(j *state.Job) bool { return j.ID == job.ID }
	if snap.Job(job.Namespace, job.ID) != nil || !slices.ContainsFunc(StoredVersions(snap), gone) {
		t.Errorf("got job %v, want only its version", snap.Job(job.Namespace, job.ID))
	}
}
