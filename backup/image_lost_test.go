package backup

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestLostWarnings(t *testing.T) {
	const name = "docker.io/library/app:1"
	for desc, tt := range map[string]struct {
		used, status string
		want         bool
	}{
		"a ready node has it": {used: name, status: state.NodeStatusReady},
		"its node is down":    {used: name, status: state.NodeStatusDown, want: true},
		"no job uses it":      {used: "other:1", status: state.NodeStatusDown},
	} {
		c := statetest.New(t, statetest.Stateless)
		c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"image": tt.used}
		c.Node("a").Status = tt.status
		snap := c.Snapshot()
		img := &state.Image{Digest: "sha256:" + strings.Repeat("1", 64), Names: []string{name}, Holders: []string{"a"}}
		snap, _ = snap.With(snap.Index()+1, snap.LeadTerm(), state.UpsertImage{Image: img})

		got := LostImageWarnings(snap)
		if warns := len(got) == 1 && strings.Contains(got[0].Why, name); warns != tt.want {
			t.Errorf("%s: got %+v", desc, got)
		}
	}
}
