package garbage

import (
	"strings"
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// collectedAfter lists the kinds of rows that are garbage after some time.
func collectedAfter(d time.Duration) func(*st.Cluster) string {
	return func(c *st.Cluster) string {
		cmds, _ := Collect(c.Snapshot(), c.Now+int64(d), false)
		if len(cmds) == 0 {
			return ""
		}

		rows := cmds[0].(state.CollectGarbage)
		return strings.TrimSpace(strings.Repeat("job ", len(rows.Jobs)) + strings.Repeat("alloc ", len(rows.Allocs)) +
			strings.Repeat("node ", len(rows.Nodes)))
	}
}

func onHostVolume(c *st.Cluster) {
	c.Delete(c.Volume)
	c.Node("a").HostVolumes = map[string]state.HostVolume{"data": {}}
}

func TestGarbageKeepsClaimsAndTheLocationOfData(t *testing.T) {
	replaced := func(c *st.Cluster) {
		next := c.AddAlloc(c.Job, "b")
		next.DesiredStatus, next.ClientStatus = state.DesiredRun, state.ClientFailed
		next.TaskStates = state.TaskStates{} // it never started
	}
	leased := func(c *st.Cluster) { c.Alloc.Singleton = true }
	gone := st.All(st.Stateless, st.Exited)

	st.Check(t, st.All(st.Stopping, replaced), collectedAfter(5*time.Hour), st.Cases[string]{
		"alloc": {"exited": gone, "node down": st.All(st.Stateless, st.Down("a"))},
		"": {
			"stopping":    st.Stateless,
			"may return":  st.All(st.Stateless, st.Running, st.Down("a")),
			"lease":       st.All(st.Stateless, leased, st.Down("a")),
			"host volume": st.All(st.Exited, onHostVolume),
			"sticky disk": st.All(gone, func(c *st.Cluster) { c.Job.TaskGroups[0].EphemeralDisk.Sticky = true }),
			"keep_for":    st.All(gone, func(c *st.Cluster) { c.Job.KeepFor = 6 * time.Hour }),
		},
	})
}

func TestGarbageKeepsJobsThatMayRunAgain(t *testing.T) {
	stopped := func(c *st.Cluster) { c.Job.Stop = true }
	batch := func(c *st.Cluster) { c.Job.Type, c.Alloc.JobType = state.JobTypeBatch, state.JobTypeBatch }
	count := func(n int) st.Change { return func(c *st.Cluster) { c.Job.TaskGroups[0].Count = n } }

	st.Check(t, st.Exited, collectedAfter(state.DefaultKeepFor+5*time.Hour), st.Cases[string]{
		"job alloc": {"stopped batch": st.All(st.Stateless, batch, stopped), "finished": st.All(onHostVolume, batch)},
		"alloc":     {"scaled to zero": st.All(st.Stateless, count(0)), "stopped": st.All(st.Stateless, stopped)},
		"": {
			"has data":      st.All(onHostVolume, stopped),
			"stopping":      st.All(st.Stateless, stopped, st.Stopping),
			"being purged":  st.All(st.Stateless, stopped, st.Stopping, func(c *st.Cluster) { c.Job.Purge = true }),
			"deleted":       st.All(st.Stateless, st.Stopping, func(c *st.Cluster) { c.Delete(c.Job) }),
			"half finished": st.All(st.Stateless, batch, count(2)),
		},
	})
}

func TestGarbageKeepsNodesThatHaveData(t *testing.T) {
	st.Check(t, st.Removed("c"), collectedAfter(24*time.Hour), st.Cases[string]{
		"node": {"unused": nil},
		"": {
			"down":             st.Down("c"),
			"declared lost":    st.Lost("c"),
			"recently removed": st.Elapsed(-1),
			"disconnected":     st.Disconnected("c"),
			"replica":          st.SecondReplica,
			"allocation":       func(c *st.Cluster) { c.Alloc.NodeID = "c" },
		},
	})
}
