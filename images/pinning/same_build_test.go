package pinning

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

func TestRebuildForAnotherArchitectureIsNoNewerImage(t *testing.T) {
	const running = "amd64=a arm64=b"
	for name, tt := range map[string]struct {
		newest, secondNode string
		isNewer            bool
	}{
		"other architecture": {"amd64=a arm64=c", "amd64", false},
		"own architecture":   {"amd64=c arm64=b", "amd64", true},
		"mixed cluster":      {"amd64=a arm64=c", "arm64", true},
		"no index":           {"", "amd64", true},
	} {
		s := newSubmission(t)
		s.cluster.Node("a").Attributes = map[string]string{"cpu.arch": "amd64"}
		s.cluster.Node("b").Attributes = map[string]string{"cpu.arch": tt.secondNode}

		downloads := 0
		r := Resolver{
			Snapshot: s.cluster.Snapshot(),
			Login:    func(string, string) (taskconfig.Credentials, error) { return taskconfig.Credentials{}, nil },
			Query: func(_ context.Context, _ *state.Job, _ *state.TaskGroup, q api.ImageQuestion) api.ImageAnswer {
				if !q.Platforms {
					return api.ImageAnswer{Digest: digest("1")}
				}
				downloads++
				if strings.HasSuffix(q.Image, digest("0")) {
					return api.ImageAnswer{Platforms: "linux/amd64", Manifests: running}
				}
				return api.ImageAnswer{Platforms: "linux/amd64", Manifests: tt.newest}
			},
		}

		var cache PlatformCache
		results := r.Check(t.Context(), images.Pinned(s.cluster.Job))
		for range 2 {
			r.MarkSameBuilds(t.Context(), &cache, time.Time{}, results)
		}

		row := images.RecordChecks(r.Snapshot, results, 1)[0]
		if isNewer := len(row.Older) > 0; isNewer != tt.isNewer || downloads > 2 {
			t.Errorf("%s: got %+v after %d downloads", name, row, downloads)
		}
	}
}
