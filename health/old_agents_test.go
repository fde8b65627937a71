package health

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestOldAgentsAreReported(t *testing.T) {
	oldAgent := func(c *st.Cluster) { c.Node("a").Level, c.Node("c").Level = 7, 7 } // a is a former node if passive
	routed := func(c *st.Cluster) {
		g := &c.Job.TaskGroups[0]
		g.Networks = []state.Network{{DynamicPorts: []state.Port{{Label: "http"}}}}
		g.Services = []state.Service{{Name: "web", PortLabel: "http", Tags: []string{"traefik.enable=true"}}}
		c.Job.ClosesRoutedPorts, c.Alloc.Ports = true, []state.AllocPort{{Label: "http", HostPort: 20000}}
	}
	findings := func(c *st.Cluster) (text string) {
		o := newOverview(Input{Snap: c.Snapshot(), Now: c.Now})
		o.visible, o.out = func(string) bool { return true }, &state.Overview{}
		o.checkOldAgents()
		for _, p := range append(o.out.Problems, o.out.Warnings...) {
			text += p.What
		}
		return text
	}

	st.Check(t, st.All(), findings, st.Cases[string]{
		"": {"nothing to enforce": oldAgent, "new agent": routed, "new agent in a rehearsal": st.Passive},

		"clients can bypass its route on a node":                {"routed port": st.All(oldAgent, routed)},
		"its jobs can reach the outside from a passive cluster": {"rehearsal": st.All(oldAgent, st.Passive)},
	})
}
