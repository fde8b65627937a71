package apiserver

import "github.com/drover-io/drover/state"

func topologyHandlers() handlers {
	return handlers{
		"topology": readThrottled(readTopology),
	}
}

func readTopology(c *call, snap *state.Snapshot) (*state.Topology, error) {
	t := c.s.b.Decider.Topology(snap, c.clusterNow(snap))
	for i := range t.Jobs {
		if !c.canSee(t.Jobs[i].Namespace) {
			t.Jobs[i] = state.JobRef{} // redacted
		}
	}
	return t, nil
}
