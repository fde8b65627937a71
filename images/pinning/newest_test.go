package pinning

import (
	"context"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// newest stores a job whose first task asks for the newest build, and resolves its tag again.
func (s *submission) newest(t *testing.T) (_ *state.Job, warnings []string) {
	j := *s.cluster.Job
	j.TaskGroups[0].Tasks[0].Config["force_pull"] = true
	s.cluster.Add(&state.VersionSubmission{
		Namespace: j.Namespace, JobID: j.ID, Version: j.Version, Submission: state.Submission{Source: "job"},
	})
	r := Resolver{
		Snapshot: s.cluster.Snapshot(),
		Login:    func(_, _ string) (taskconfig.Credentials, error) { return taskconfig.Credentials{}, nil },
		Query: func(context.Context, *state.Job, *state.TaskGroup, api.ImageQuestion) api.ImageAnswer {
			return s.answer
		},
	}

	_, warnings, err := r.Newest(t.Context(), &j, api.JobPullRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return &j, warnings
}

func TestNewestIgnoresMirrors(t *testing.T) {
	for registryError, want := range map[string]string{"": digest("1"), "503": digest("0")} {
		s := newSubmission(t)
		s.answer = api.ImageAnswer{Digest: digest("1"), RegistryError: registryError}
		j, warnings := s.newest(t)
		if got := j.TaskGroups[0].Tasks[0].ImageDigest(); got != want || (warnings == nil) != (registryError == "") {
			t.Errorf("with the error %q: got %s, %q", registryError, got, warnings)
		}
	}
}

func TestGroupKeepsOneBuildOfATag(t *testing.T) {
	s := newSubmission(t)
	g := &s.cluster.Job.TaskGroups[0]
	for i, tag := range []string{image, image + "2"} {
		sibling := g.Tasks[0]
		sibling.Name, sibling.Config = []string{"init", "other"}[i], map[string]any{"image": tag + "@" + digest("0")}
		g.Tasks = append(g.Tasks, sibling)
	}

	s.answer.Digest = digest("1")
	j, _ := s.newest(t)
	for name, want := range map[string]string{"init": digest("1"), "other": digest("0")} {
		if got := j.TaskGroups[0].Task(name).ImageDigest(); got != want {
			t.Errorf("task %s has %s, want %s", name, got, want)
		}
	}
}
