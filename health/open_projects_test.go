package health

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestOpenProjectsAreListed(t *testing.T) {
	project := func(c *st.Cluster) {
		g := &c.Job.TaskGroups[0]
		g.Networks, c.Alloc.Slot = []state.Network{{Mode: state.NetworkBridge}}, 1
		g.Services = []state.Service{{Name: "db", Meta: map[string]string{state.MetaNetworkPrefix + "back": "db"}}}
	}
	closed := func(c *st.Cluster) { c.Job.NetworksClosed = true }
	warnings := func(c *st.Cluster) int {
		o := newOverview(Input{Snap: c.Snapshot(), Now: c.Now})
		o.visible, o.out = func(string) bool { return true }, &state.Overview{}
		o.checkProjectNetworks()
		return len(o.out.Warnings)
	}

	st.Check(t, project, warnings, st.Cases[int]{
		1: {"open": nil, "old agent": st.All(closed, func(c *st.Cluster) { c.Node("a").Level = 7 })},
		0: {"closed": closed, "upgrade not finalized": func(c *st.Cluster) { c.Level = 7 }},
	})
}
