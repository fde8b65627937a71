package poolplan

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestDrainThatStrandsAServiceIsAborted(t *testing.T) {
	aborts := func(c *st.Cluster) bool {
		snap := c.Snapshot()
		cmds := AbortDrains(snap, c.Now, func() *Planner { return NewPlanner(snap, c.Now, testPlacer{c}) })
		if len(cmds) == 0 {
			return false
		}

		n := c.After(cmds[0]).Node("a")
		return n.Drain == nil && n.DrainAborted && n.TakesWork()
	}
	stoppedForCopy := func(c *st.Cluster) { c.Alloc.DesiredCause = &state.StopCause{Code: cause.VolumeCopied} }
	moveFailed := func(c *st.Cluster) {
		c.Volume.Pool.LastMove = &state.PoolMove{From: "a", To: "b", Ended: c.Now, Problem: "no space"}
	}
	noTarget := st.All(full("b"), full("c"))

	st.Check(t, st.All(drainsA, st.Stopping, st.Exited, stoppedForCopy), aborts, st.Cases[bool]{
		true: {
			"the conversion has failed":   isPlain,
			"one of two has failed":       withDirectory(state.DirectorySize{}),
			"the move has failed":         moveFailed,
			"the target has become full":  noTarget,
			"the service only reads data": st.All(isPlain, st.ReadOnly),
		},
		false: {
			"converting":          st.All(isPlain, measured(state.ConvertForDrain, state.ConversionStopping)),
			"about to move":       nil,
			"moving":              st.Moving(state.MoveSyncing),
			"still running":       st.All(isPlain, st.Running),
			"stopped by a user":   st.All(isPlain, st.Stopping),
			"job is stopped":      st.All(isPlain, stopped),
			"node is down":        st.All(isPlain, st.Down("a")),
			"image is missing":    st.All(noTarget, st.ImageMissing),
			"past the deadline":   st.All(isPlain, func(c *st.Cluster) { c.Node("a").Drain.Deadline = c.Now }),
			"by an earlier drain": st.All(isPlain, func(c *st.Cluster) { c.Node("a").Drain.StartedAt = c.Now + 1 }),
		},
	})
}
