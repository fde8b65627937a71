package pinning

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

func TestCheckNotOlder(t *testing.T) {
	// The digit of a digest is its build time.
	query := func(_ context.Context, _ *state.Job, _ *state.TaskGroup, q api.ImageQuestion) api.ImageAnswer {
		return api.ImageAnswer{Inspected: true, Built: int64(q.Image[len(q.Image)-1] - '0')}
	}

	for name, tc := range map[string]struct {
		from, to string
		volumes  []string
		refused  bool
	}{
		"earlier":      {"2", "1", []string{"data"}, true},
		"later":        {"2", "3", []string{"data"}, false},
		"unknown":      {"2", "0", []string{"data"}, false},
		"without data": {"2", "1", nil, false},
	} {
		c := statetest.New(t, statetest.Row(&state.Namespace{Name: "default"}))
		r := Resolver{
			Snapshot: c.Snapshot(), Query: query,
			Login: func(_, _ string) (taskconfig.Credentials, error) { return taskconfig.Credentials{}, nil },
		}
		version := func(digit string) *state.Job {
			j := c.AddJob("db", tc.volumes...)
			j.TaskGroups[0].Tasks[0].Config = map[string]any{"image": image + "@" + digest(digit)}
			return j
		}

		err := r.CheckNotOlder(t.Context(), new(PlatformCache), time.Time{}, version(tc.from), version(tc.to))
		if got := err != nil && strings.Contains(err.Error(), "moved back"); got != tc.refused {
			t.Errorf("%s: got %v, want a refusal: %t", name, err, tc.refused)
		}
	}
}
