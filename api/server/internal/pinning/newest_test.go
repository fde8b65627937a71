package pinning

import (
	"context"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/task/taskconfig"
	"github.com/drover-io/drover/state"
)

// newest stores a job whose first task asks for the newest build, and resolves its tag again.
func (s *submission) newest(t *testing.T) (_ *state.Job, warnings []string) {
	j := *s.cluster.Job
	j.TaskGroups[0].Tasks[0].Config["force_pull"] = true
	s.cluster.Add(&state.VersionSubmission{Namespace: j.Namespace, JobID: j.ID, Version: j.Version})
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
