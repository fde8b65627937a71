package state_test

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestPlatformsFor(t *testing.T) {
	digest := "sha256:" + strings.Repeat("1", 64)
	config := map[string]any{"image": "app:1@" + digest}
	imported := statetest.Row(&state.Image{Digest: digest, Platforms: []string{"linux/arm64"}})
	stored := func(c *statetest.Cluster) { c.Job.TaskGroups[0].Tasks[0].Config = config }
	recorded := func(c *statetest.Cluster) {
		c.Job.ImagePlatforms = []state.ImagePlatforms{{Digest: digest, Platforms: []string{"linux/amd64"}}}
	}
	olderLevel := func(c *statetest.Cluster) { c.Level = feature.ImagePlatforms - 1 }

	for name, c := range map[string]struct {
		change statetest.Change
		want   string
	}{
		"unknown":                   {statetest.All(), ""},
		"imported":                  {imported, "linux/arm64"},
		"imported at level 6":       {statetest.All(imported, olderLevel), ""},
		"recorded":                  {statetest.All(stored, recorded), "linux/amd64"},
		"recorded, then imported":   {statetest.All(stored, recorded, imported), "linux/amd64 linux/arm64"},
		"unrestricted, then import": {statetest.All(stored, imported), ""},
	} {
		j := statetest.New(t, statetest.Stateless, stored).Job
		got := ""
		for _, p := range statetest.New(t, statetest.Stateless, c.change).Snapshot().PlatformsFor(j) {
			got += strings.Join(p.Platforms, " ")
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
