package state_test

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// stoppedForConversion makes the volume a directory whose conversion waits for the allocation to stop.
func stoppedForConversion(c *st.Cluster) {
	c.Volume.Pool, c.Volume.Dir, c.Volume.ModifyIndex = nil, "first", 7
	c.Volume.Conversion = &state.VolumeConversion{Cause: state.ConvertForUser, Phase: state.ConversionStopping}
}

func TestOnlyAnUnusedDirectoryIsCopied(t *testing.T) {
	cmd := state.AdvanceConversion{Term: st.Term, Op: state.ConversionCopy, Steps: []state.ConversionStep{
		{Volume: state.VolumeRef{Key: "data", ModifyIndex: 7}, Pool: &state.PoolVolume{ID: "new", CapacityMB: 100}},
	}}
	isCopied := func(c *st.Cluster) bool {
		snap := c.Snapshot()
		next, _ := snap.With(snap.Index()+1, st.Term, cmd)
		return next.Volume("data").Pool != nil
	}

	st.Check(t, st.All(stoppedForConversion, st.Stopping, st.Exited), isCopied, st.Cases[bool]{
		true: {"unused": nil},
		false: {
			"in use":          st.Running,
			"still stopping":  st.All(st.Running, st.Stopping),
			"changed since":   func(c *st.Cluster) { c.Volume.ModifyIndex++ },
			"given up":        func(c *st.Cluster) { c.Volume.Conversion = nil },
			"may be outdated": func(c *st.Cluster) { c.Volume.Sent = true },
			"pool is full":    func(c *st.Cluster) { c.Node("a").Resources.PoolMB = 99 },
		},
	})
}

func TestNothingStartsDuringAConversion(t *testing.T) {
	mayStart := func(c *st.Cluster) bool {
		r, key := c.Job.TaskGroups[0].Volumes["data"], state.JobKey{Namespace: c.Job.Namespace, ID: c.Job.ID}
		return c.Snapshot().VolumeTrouble(c.Node("a"), key, "main", 0, &r) == nil
	}

	st.Check(t, st.All(stoppedForConversion, st.Stopping, st.Exited), mayStart, st.Cases[bool]{
		true:  {"ended": func(c *st.Cluster) { c.Volume.Conversion = nil }},
		false: {"converting": nil},
	})
}
