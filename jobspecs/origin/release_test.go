package origin

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api/deploy"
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
	file := func(text string) *state.Submission { return &state.Submission{Source: text, Format: state.FormatHCL} }

	commit := strings.Repeat("c", 40)
	stored := state.Release{Origin: state.FromDeploy, Commit: commit, Builds: []state.Build{{Digest: digest[:19]}}}
	snap := statetest.New(t).After(state.RegisterJob{Job: job(), Release: &stored})
	copied := snap.Job("default", "shop")

	for name, c := range map[string]struct {
		job    *state.Job
		file   *state.Submission
		given  *state.Release
		origin state.ReleaseOrigin
		commit string
	}{
		"JSON":              {job(), nil, nil, state.FromDeploy, ""},
		"edited copy":       {copied, file("job"), nil, state.FromDeploy, ""},
		"generated file":    {job(), file(deploy.Header), nil, state.FromDeploy, ""},
		"handwritten file":  {job(), file("job"), nil, state.FromJobFile, ""},
		"file with commit":  {job(), file("job"), &state.Release{Commit: commit}, state.FromJobFile, commit},
		"record and header": {job(), file(deploy.Header), &state.Release{Origin: state.FromCompose}, "compose", ""},
	} {
		got := Record(snap, c.job, c.file, c.given)
		if got.Origin != c.origin || got.Commit != c.commit || len(got.Builds) != 1 {
			t.Errorf("%s: got %+v, want the origin %q, the commit %q and the build", name, got, c.origin, c.commit)
		}
	}
}
