package origin

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestRecord(t *testing.T) {
	digest := "sha256:" + strings.Repeat("a", 64)
	job := func() *state.Job {
		task := state.Task{Name: "t", Driver: "docker", Config: map[string]any{"image": "shop:1@" + digest}}
		return &state.Job{Namespace: "default", ID: "shop", Name: "shop", Type: state.JobTypeService,
			TaskGroups: []state.TaskGroup{{Name: "g", Count: 1, Tasks: []state.Task{task}}}}
	}

	commit := strings.Repeat("c", 40)
	stored := state.Release{
		Origin: state.FromCompose, Commit: commit, Builds: []state.Build{{Digest: digest[:19]}}, Variables: "values",
	}
	snap := statetest.New(t).After(state.RegisterJob{Job: job(), Release: &stored})
	manifest := job()
	manifest.Origin = &state.Origin{}

	for name, c := range map[string]struct {
		job    *state.Job
		given  *state.Release
		origin state.ReleaseOrigin
		commit string
	}{
		"no record":     {job(), nil, state.FromCompose, ""},
		"edited copy":   {snap.Job("default", "shop"), nil, state.FromCompose, ""},
		"only a commit": {job(), &state.Release{Commit: commit}, state.FromCompose, commit},
		"job file":      {job(), &state.Release{Origin: state.FromJobFile}, state.FromJobFile, ""},
		"project":       {job(), &state.Release{Origin: state.FromCompose, Variables: "x"}, state.FromCompose, ""},
		"manifests":     {manifest, nil, state.FromManifests, ""},
	} {
		got := Record(snap, c.job, c.given)
		if got.Origin != c.origin || got.Commit != c.commit || len(got.Builds) != 1 || got.Variables != "values" {
			t.Errorf("%s: got %+v, want the origin %q, the commit %q and the rest kept", name, got, c.origin, c.commit)
		}
	}

	other := job()
	other.ID, other.TaskGroups[0].Tasks[0].Config["docker_defaults"] = "other", true
	if got := Record(snap, other, nil); got.Origin != state.FromJobFile {
		t.Errorf("a new job has the origin %q", got.Origin)
	}
}
