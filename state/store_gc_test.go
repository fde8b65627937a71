package state_test

import (
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestGarbageCollectionSkipsNeededAllocations(t *testing.T) {
	collects := func(c *st.Cluster) bool {
		return c.After(state.CollectGarbage{Term: st.Term, Allocs: []string{c.Alloc.ID}}).Alloc(c.Alloc.ID) == nil
	}
	st.Check(t, st.All(st.Stopping, st.Down("a")), collects, st.Cases[bool]{
		true: {"exited": st.Exited, "fenced": st.Fenced, "stateless": st.Stateless},
		false: {
			"lease":            st.All(st.Stateless, func(c *st.Cluster) { c.Alloc.Singleton = true }),
			"writer":           hostVolume(true),
			"reader":           st.All(share, st.ReadOnly),
			"stopping":         st.All(st.Stateless, st.Disconnected("a")),
			"may return":       st.All(st.Stateless, st.Running, func(c *st.Cluster) { c.AddAlloc(c.Job, "b") }),
			"last of its slot": st.All(st.Running, st.Exited),
		},
	})
}

func TestGarbageCollectionSkipsNeededJobs(t *testing.T) {
	collect := state.CollectGarbage{Term: st.Term, Jobs: []state.JobKey{{Namespace: state.NamespaceDefault, ID: "db"}}}
	batch := func(c *st.Cluster) { c.Job.Type, c.Alloc.JobType = state.JobTypeBatch, state.JobTypeBatch }
	st.Check(t, st.All(st.Stateless, batch, st.Exited), changes(collect), st.Cases[bool]{
		true: {"finished": nil},
		false: {
			"stopping": st.All(st.Stopping, func(c *st.Cluster) { c.Job.Stop = true }),
			"pending":  func(c *st.Cluster) { c.Job.TaskGroups[0].Count = 2 },
			"keep_for": func(c *st.Cluster) { c.Job.KeepFor = time.Hour },
			"service":  func(c *st.Cluster) { c.Job.Type, c.Job.TaskGroups[0].Count = state.JobTypeService, 0 },
		},
	})
}

func TestGarbageCollectionSkipsNeededNodes(t *testing.T) {
	st.Check(t, st.Down("c"), changes(state.CollectGarbage{Term: st.Term, Nodes: []string{"c"}}), st.Cases[bool]{
		true: {"unused": nil},
		false: {
			"returned":       st.Ready("c"),
			"allocation":     func(c *st.Cluster) { c.Alloc.NodeID = "c" },
			"directory":      st.All(directory, func(c *st.Cluster) { c.Volume.NodeID = "c" }),
			"replica":        st.SecondReplica,
			"awaits restore": st.Row(&state.VolumeRestore{Key: "data", Origin: "c"}),
			"restored data":  st.Row(&state.VolumeRestore{Key: "data", Origin: "a", NodeID: "c", Ended: 1}),
		},
	})
}
