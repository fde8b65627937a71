package health

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestOutdatedHelpers(t *testing.T) {
	var visible bool
	outdated := func(c *st.Cluster) {
		alloc := c.AddAlloc(c.AddJob("web"), "b")
		visible = true
		c.Node("b").Attributes = map[string]string{state.AttrOutdatedAllocs: state.ShortAllocID(alloc.ID)}
	}
	suggestion := func(c *st.Cluster) string {
		o := newOverview(Input{Snap: c.Snapshot()})
		o.out, o.visible = &state.Overview{}, func(string) bool { return visible }
		o.checkOutdatedHelpers()
		if len(o.out.Warnings) == 0 {
			return ""
		}
		return o.out.Warnings[0].Suggestions[0].Command
	}

	st.Check(t, outdated, suggestion, st.Cases[string]{
		"drover job restart --reschedule web": {"running": func(*st.Cluster) {}},
		"": {
			"not visible": func(*st.Cluster) { visible = false },
			"replaced":    func(c *st.Cluster) { c.Node("b").Attributes[state.AttrOutdatedAllocs] = "ffffffff" },
			"node down":   func(c *st.Cluster) { c.Node("b").Status = state.NodeStatusDown },
		},
	})
}
