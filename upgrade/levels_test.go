package upgrade

import (
	"fmt"
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestCheckCluster(t *testing.T) {
	finalized := func(c *st.Cluster) { c.Level, c.Node("b").Level = feature.MinLevel, feature.MinLevel }
	oldNode := func(c *st.Cluster) { c.Node("b").Level = feature.MinLevel - 1 }
	down := func(c *st.Cluster) { c.Node("b").Status = state.NodeStatusDown }

	for name, c := range map[string]struct {
		change st.Change
		want   string
	}{
		"finalized":     {finalized, "<nil>"},
		"not finalized": {func(c *st.Cluster) { c.Level = feature.MinLevel - 1 }, "run `drover upgrade finalize`"},
		"old worker":    {oldNode, "too old for this version: b"},
		"it is down":    {st.All(oldNode, down), "<nil>"},
	} {
		if got := fmt.Sprint(CheckCluster(st.New(t, c.change).Snapshot())); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: got %q, want %q at its end", name, got, c.want)
		}
	}
}

func TestCheckAgentsNamesAFew(t *testing.T) {
	got := fmt.Sprint(CheckAgents(strings.Fields("g f e d c b a")))
	if want := ": a, b, c, d, e and 2 more"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q at its end", got, want)
	}
}
