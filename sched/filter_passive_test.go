package sched

import (
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func periodicParent(c *st.Cluster) {
	j := c.AddJob("nightly")
	j.Periodic, j.Runs = &state.Periodic{Spec: "* * * * *", Enabled: true}, &state.Runs{Until: c.Now/1e9 - 120}
	c.Job.ParentID = j.ID
}

func TestPassiveFilter(t *testing.T) {
	waits := func(c *st.Cluster) bool {
		spec := newGroupSpec(c.Job, &c.Job.TaskGroups[0]).withVolumes(c.Snapshot())
		n := &candidateNode{freeNode: freeNode{fleetNode: &fleetNode{node: c.Node("c")}}}
		return passiveFilter{}.rejects(spec, n) != nil
	}
	forced := func(c *st.Cluster) { c.Job.SubmitTime += int64(time.Second) }

	st.Check(t, st.Restored, waits, st.Cases[bool]{
		true: {"CSI volume": st.All(st.Passive, st.CSIVolume), "unfinished run": st.All(st.Passive, periodicParent)},
		false: {
			"active": st.CSIVolume, "pool volume": st.Passive, "forced run": st.All(st.Passive, periodicParent, forced),
		},
	})
}

func TestPassiveClusterLaunchesNothing(t *testing.T) {
	launches := func(c *st.Cluster) int {
		cmds, _ := new(Calendar).Launches(c.Snapshot(), c.Now, c.Now)
		return len(cmds)
	}
	st.Check(t, periodicParent, launches, st.Cases[int]{1: {"active": nil}, 0: {"passive": st.Passive}})
}
