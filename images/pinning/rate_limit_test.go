package pinning

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestCheckStopsAtARateLimit(t *testing.T) {
	digest := "sha256:" + strings.Repeat("1", 64)
	c := statetest.New(t, statetest.Row(&state.Namespace{Name: "default"}))
	g := &c.Job.TaskGroups[0]
	g.Tasks = nil
	for i := range 400 {
		image := fmt.Sprintf("%s/app:%d@%s", []string{"limited.example", "other.example"}[i%2], i, digest)
		g.Tasks = append(g.Tasks, state.Task{Name: fmt.Sprint(i), Config: map[string]any{"image": image}})
	}

	var refused atomic.Int32
	r := &Resolver{
		Snapshot: c.Snapshot(),
		Login:    func(string, string) (none taskconfig.Credentials, _ error) { return none, nil },
		Query: func(_ context.Context, _ *state.Job, _ *state.TaskGroup, q api.ImageQuestion) api.ImageAnswer {
			if strings.HasPrefix(q.Image, "other") {
				return api.ImageAnswer{Digest: digest}
			}
			refused.Add(1)
			return api.ImageAnswer{Error: "too many requests", Cause: cause.RateLimited}
		},
	}

	for _, result := range r.Check(t.Context(), images.Pinned(c.Job)) {
		if (result.Error == "") != strings.HasPrefix(result.Image, "other") {
			t.Fatalf("image %s has the error %q", result.Image, result.Error)
		}
	}
	if n := refused.Load(); n == 0 || n > parallelQueries {
		t.Errorf("the registry has refused %d queries", n)
	}
}
