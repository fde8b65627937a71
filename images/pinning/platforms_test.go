package pinning

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

func TestDescribeAsksOnce(t *testing.T) {
	s, queries := newSubmission(t), 0
	r := Resolver{
		Snapshot: s.cluster.Snapshot(),
		Login:    func(_, _ string) (taskconfig.Credentials, error) { return taskconfig.Credentials{}, nil },
		Query: func(context.Context, *state.Job, *state.TaskGroup, api.ImageQuestion) api.ImageAnswer {
			queries++
			return api.ImageAnswer{Platforms: "linux/arm64"}
		},
	}

	var cache PlatformCache
	for _, digit := range []string{"0", "1", "1"} { // the job is stored with the first
		j := *s.Jobs[0]
		s.task.Config["image"] = image + "@" + digest(digit)
		r.Describe(t.Context(), &cache, time.Time{}, &j)
		if got, want := j.PlatformsOf(digest(digit)) != nil, digit == "1"; got != want {
			t.Errorf("digest %s: got %+v", digit, j.ImagePlatforms)
		}
	}
	if queries != 1 {
		t.Errorf("got %d queries, want 1", queries)
	}
}

func TestCheckPlatforms(t *testing.T) {
	forARM := func(digit string) []state.ImagePlatforms {
		return []state.ImagePlatforms{{Digest: digest(digit), Platforms: []string{"linux/arm64"}}}
	}
	imported := func(s *submission, digit string) {
		s.task.Config["image"], s.Jobs[0].ImagePlatforms = image+"@"+digest(digit), nil
		s.cluster.Add(&state.Image{Digest: digest(digit), Platforms: []string{"linux/arm64"}})
	}

	var suitable []string
	suits := func(*state.Snapshot, *state.Job, *state.TaskGroup) func(*state.Node) bool {
		return func(n *state.Node) bool { return slices.Contains(suitable, n.ID) }
	}
	for name, c := range map[string]struct {
		change  func(*submission)
		refused bool
	}{
		"no node runs it":       {func(*submission) {}, true},
		"one node runs it":      {func(*submission) { suitable = []string{"a", "c"} }, false},
		"that node is down":     {func(s *submission) { suitable[1] = "c"; statetest.Down("c")(s.cluster) }, false},
		"it waits for nodes":    {func(*submission) { suitable = nil }, false},
		"unknown":               {func(s *submission) { s.Jobs[0].ImagePlatforms = nil }, false},
		"imported":              {func(s *submission) { imported(s, "1") }, true},
		"imported after it ran": {func(s *submission) { imported(s, "0") }, false},
		"stored with that problem": {func(s *submission) {
			s.cluster.Job.TaskGroups[0].Tasks[0].Config, s.cluster.Job.ImagePlatforms = s.task.Config, forARM("1")
		}, false},
	} {
		s := newSubmission(t)
		for id, arch := range map[string]string{"a": "amd64", "b": "amd64", "c": "arm64"} {
			s.cluster.Node(id).Attributes = map[string]string{"cpu.arch": arch}
		}
		s.task.Config["image"], s.Jobs[0].ImagePlatforms = image+"@"+digest("1"), forARM("1")
		suitable = []string{"a", "b"}
		c.change(s)

		if err := CheckPlatforms(s.cluster.Snapshot(), s.Jobs[0], suits); (err != nil) != c.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
