package netleader

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestOutboundDecisionReachesNodes(t *testing.T) {
	for name, cmd := range map[string]state.Command{
		"allowed": state.AllowOutbound{Allowed: true}, "resumed": state.ActivateCluster{},
	} {
		c, table := st.New(t, st.Passive), New()
		for i, snap := range []*state.Snapshot{c.Snapshot(), c.After(cmd)} {
			table.Update(snap)
			if got, _ := table.Current(); got.Isolation.NoOutbound != (i == 0) {
				t.Errorf("%s: NoOutbound is %t after %d commands", name, got.Isolation.NoOutbound, i)
			}
		}
	}
}

func TestClosingReachesNodes(t *testing.T) {
	c, table := st.New(t), New()
	g := &c.Job.TaskGroups[0]
	g.Networks = []state.Network{{Mode: state.NetworkBridge}}
	g.Services = []state.Service{{Name: "db", Meta: map[string]string{state.MetaNetworkPrefix + "back": "db"}}}

	table.Update(c.Snapshot())
	changed := table.Update(c.After(state.CloseNetworks{Namespace: c.Job.Namespace, JobID: c.Job.ID}))
	if got, _ := table.Current(); !changed || len(got.Isolation.Groups) != 1 {
		t.Errorf("changed %t, got %+v", changed, got.Isolation)
	}
}
