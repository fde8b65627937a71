package upgrade

import (
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// outcomeOf returns what a check has reported: "problem", "warning" or "".
func outcomeOf(problems, warnings []state.Problem) string {
	switch {
	case len(problems) > 0:
		return "problem"
	case len(warnings) > 0:
		return "warning"
	}
	return ""
}

func TestOldAgents(t *testing.T) {
	outcome := func(c *st.Cluster) string { return outcomeOf(checkOldAgents(c.Snapshot())) }
	old := func(c *st.Cluster) { c.Node("b").Level = feature.MinLevel - 1 }
	st.Check(t, old, outcome, st.Cases[string]{
		"problem": {"running": func(*st.Cluster) {}},
		"warning": {"down": func(c *st.Cluster) { c.Node("b").Status = state.NodeStatusDown }},
		"":        {"upgraded": func(c *st.Cluster) { c.Node("b").Level = feature.MinLevel }},
	})
}

func TestExpiringSnapshots(t *testing.T) {
	outcome := func(c *st.Cluster) string {
		snap := c.Snapshot()
		return outcomeOf(nil, expiringSnapshots(snap, snap.Date(c.Now), func(string) bool { return true }))
	}
	expiring := func(c *st.Cluster) {
		c.Level = feature.DefaultSnapshots - 1
		c.Job.Rollout = &state.Rollout{Snapshots: []state.UpdateSnapshot{
			{Volume: "data", Name: "update", ID: "1", Time: c.Now - int64(state.UpdateSnapshotAge+time.Hour)},
		}}
	}
	st.Check(t, expiring, outcome, st.Cases[string]{
		"warning": {"older than a week": func(*st.Cluster) {}},
		"": {
			"recent":    func(c *st.Cluster) { c.Job.Rollout.Snapshots[0].Time += int64(2 * time.Hour) },
			"not taken": func(c *st.Cluster) { c.Job.Rollout.Snapshots[0] = state.UpdateSnapshot{Volume: "data"} },
			"finalized": func(c *st.Cluster) { c.Level = feature.DefaultSnapshots },
		},
	})
}
