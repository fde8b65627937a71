package pinning

import (
	"context"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

func TestResolveUnpinned(t *testing.T) {
	for name, tt := range map[string]struct {
		login  string
		answer api.ImageAnswer
		want   imageshare.TagAnswer
	}{
		"found":       {"ci", api.ImageAnswer{Digest: digest("1")}, imageshare.TagAnswer{Digest: digest("1")}},
		"unknown":     {"", api.ImageAnswer{Code: api.CodeNotFound}, imageshare.TagAnswer{Denied: true}},
		"refused":     {"ci", api.ImageAnswer{Code: api.CodeForbidden}, imageshare.TagAnswer{Denied: true}},
		"no login":    {"", api.ImageAnswer{Code: api.CodeForbidden}, imageshare.TagAnswer{}},
		"unreachable": {"ci", api.ImageAnswer{Error: "timeout"}, imageshare.TagAnswer{}},
	} {
		s := newSubmission(t)
		r := Resolver{
			Snapshot: s.cluster.Snapshot(),
			Login: func(string, string) (taskconfig.Credentials, error) {
				return taskconfig.Credentials{Username: tt.login, Password: tt.login}, nil
			},
			Query: func(context.Context, *state.Job, *state.TaskGroup, api.ImageQuestion) api.ImageAnswer {
				return tt.answer
			},
		}
		tag := imageshare.TaskImage{Name: image, Job: s.Jobs[0], Group: &s.Jobs[0].TaskGroups[0], Task: s.task}
		if got := r.Resolve(t.Context(), tag); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}
