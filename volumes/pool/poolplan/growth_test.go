package poolplan

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestVolumeThatGrowsIsReportedOnlyIfItCannot(t *testing.T) {
	finding := func(c *st.Cluster) string {
		var out Findings
		p := NewPlanner(c.Snapshot(), c.Now, testPlacer{c})
		inspector{Planner: p, out: &out, v: c.Volume}.inspectPrimary()
		for _, f := range out.Problems {
			return "problem: " + f.What
		}
		for _, f := range out.Warnings {
			return f.What
		}
		return ""
	}
	refused := func(by string) st.Change { return func(c *st.Cluster) { c.Member("a").Status.GrowthRefused = by } }
	nearlyFull := func(c *st.Cluster) { c.Member("a").Status.NearlyFull = true }
	byPool, byCeiling := refused(state.GrowthRefusedByPool), refused(state.GrowthRefusedByCeiling)

	st.Check(t, func(c *st.Cluster) { c.Volume.Pool.Grows = true }, finding, st.Cases[string]{
		"": {"can grow": nearlyFull, "the leader is raising the ceiling": byCeiling},
		"volume is nearly full": {
			"older agent": st.All(nearlyFull, func(c *st.Cluster) { c.Node("a").Level = feature.GrowingVolumes - 1 }),
		},
		"volume cannot grow": {
			"full pool":    byPool,
			"full replica": st.All(byCeiling, func(c *st.Cluster) { c.Node("b").Resources.PoolMB = 100 }),
		},
		"problem: volume is nearly full and cannot grow": {"nearly full": st.All(byCeiling, nearlyFull)},
		"problem: volume is full and cannot grow": {
			"full": st.All(byPool, func(c *st.Cluster) { c.Member("a").Status.Full = true }),
		},
	})
}
