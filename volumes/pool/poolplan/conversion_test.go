package poolplan

import (
	"fmt"
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// isPlain makes the volume a directory.
func isPlain(c *st.Cluster) {
	c.Volume.Pool, c.Volume.Dir, c.Volume.ModifyIndex = nil, "dir", 1
	for _, id := range []string{"a", "b", "c"} {
		c.Node(id).Resources.PoolMB = 10_000
	}
}

func sized(size state.DirectorySize) st.Change { return func(c *st.Cluster) { c.Volume.Size = &size } }

func poolOf(id string, mb int64) st.Change {
	return func(c *st.Cluster) { c.Node(id).Resources.PoolMB = mb }
}

func completed(c *st.Cluster) { c.Alloc.ClientStatus = state.ClientComplete }

func drainsA(c *st.Cluster) {
	c.Node("a").Drain, c.Node("a").Eligibility = &state.Drain{}, state.NodeIneligible
}

func measured(cause, phase string) st.Change {
	return func(c *st.Cluster) {
		c.Volume.Conversion = &state.VolumeConversion{Cause: cause, Phase: phase, Measured: true, To: "b"}
	}
}

// withDirectory makes the job also write to the directory wal.
func withDirectory(size state.DirectorySize) st.Change {
	return func(c *st.Cluster) {
		c.Add(&state.Volume{Name: "wal", Namespace: state.NamespaceDefault, NodeID: "a", Dir: "wal", Size: &size})
		g := &c.Job.TaskGroups[0]
		g.Volumes["wal"] = state.VolumeRequest{Name: "wal", Type: "host", Source: "wal"}
		g.Tasks[0].VolumeMounts = append(g.Tasks[0].VolumeMounts, state.VolumeMount{Volume: "wal"})
	}
}

// otherUser runs another job on the volume.
func otherUser(kind string, readOnly bool) st.Change {
	return func(c *st.Cluster) {
		j := c.AddJob("other", "data")
		j.Type = kind
		j.TaskGroups[0].Volumes["data"] = state.VolumeRequest{Name: "data", Type: "host", Source: "data",
			ReadOnly: readOnly}
		c.AddAlloc(j, "a")
	}
}

// conversionSteps describes the operations that are due, with their volumes.
func conversionSteps(c *st.Cluster) string {
	var words []string
	snap := c.Snapshot()
	for _, cmd := range Conversions(snap, c.Now, func() *Planner { return NewPlanner(snap, c.Now, testPlacer{c}) }) {
		advance := cmd.(state.AdvanceConversion)
		words = append(words, advance.Op)
		for _, step := range advance.Steps {
			words = append(words, step.Volume.Key)
			if p := step.Pool; p != nil {
				words = append(words, fmt.Sprintf("%d MiB, grows: %t", p.CapacityMB, p.Grows))
			}
		}
		if advance.Failed {
			words = append(words, "failed")
		}
	}
	return strings.Join(words, " ")
}

func TestReplacedWriterConvertsASmallDirectory(t *testing.T) {
	st.Check(t, st.All(isPlain, st.Stopping), conversionSteps, st.Cases[string]{
		"request data": {
			"stopping":      nil,
			"stopped":       st.Exited,
			"at the limits": sized(state.DirectorySize{DataMB: 1024, Files: 20_000}),
			"a reader runs": otherUser(state.JobTypeService, true),
		},
		"": {
			"running":             st.Running,
			"task has completed":  st.All(st.Running, completed),
			"job is stopped":      stopped,
			"scaled to zero":      func(c *st.Cluster) { c.Job.TaskGroups[0].Count = 0 },
			"not finalized":       func(c *st.Cluster) { c.Level = 7 },
			"old agent":           func(c *st.Cluster) { c.Node("a").Level = 7 },
			"no pool":             poolOf("a", 0),
			"no room":             poolOf("a", 200),
			"too much data":       sized(state.DirectorySize{DataMB: 1025}),
			"too many files":      sized(state.DirectorySize{Files: 20_001}),
			"huge sparse file":    sized(state.DirectorySize{LengthMB: 1 << 20}),
			"failed before":       func(c *st.Cluster) { c.Volume.ConversionFailed = true },
			"missing":             func(c *st.Cluster) { c.Volume.Missing = true },
			"may be outdated":     func(c *st.Cluster) { c.Volume.Sent = true },
			"only read":           st.ReadOnly,
			"another writer runs": otherUser(state.JobTypeService, false),
			"a batch job reads":   otherUser(state.JobTypeBatch, true),
			"a system job reads":  otherUser(state.JobTypeSystem, true),
			"node is down":        st.Down("a"),
		},
	})
}

func TestDrainConvertsOnlyWhatCanLeave(t *testing.T) {
	st.Check(t, st.All(isPlain, drainsA), conversionSteps, st.Cases[string]{
		"request data": {
			"in use":    nil,
			"unused":    st.All(stopped, st.Stopping, st.Exited),
			"only read": st.ReadOnly,
		},
		"request data wal": {
			"two directories":  withDirectory(state.DirectorySize{}),
			"of a stopped job": st.All(withDirectory(state.DirectorySize{}), stopped, st.Stopping, st.Exited),
		},
		"": {
			"large":                     sized(state.DirectorySize{DataMB: 2000}),
			"another is large":          withDirectory(state.DirectorySize{DataMB: 2000}),
			"a stopped job's is large":  st.All(withDirectory(state.DirectorySize{DataMB: 2000}), stopped),
			"room for only one":         st.All(withDirectory(state.DirectorySize{}), poolOf("a", 400)),
			"job fits nowhere":          st.All(full("b"), full("c")),
			"volume fits nowhere":       st.All(poolOf("b", 100), poolOf("c", 0)),
			"a batch job has to finish": otherUser(state.JobTypeBatch, true),
		},
	})
}

func TestDrainPredictsWhichDirectoriesFollow(t *testing.T) {
	following := func(c *st.Cluster) string {
		p := NewPlanner(c.Snapshot(), c.Now, testPlacer{c})
		return strings.Join(p.FollowDrain("a", p.DrainObstacles("a")), " ")
	}
	small, noNode := withDirectory(state.DirectorySize{}), st.All(full("b"), full("c"))

	st.Check(t, drainsA, following, st.Cases[string]{
		"data wal": {"two directories": st.All(isPlain, small)},
		"wal":      {"next to a pool volume": small},
		"": {
			"one is large":          st.All(isPlain, withDirectory(state.DirectorySize{Files: 20_001})),
			"no node":               st.All(isPlain, noNode),
			"the pool volume stays": st.All(small, noNode),
		},
	})
}

func TestDirectoryJoinsAMoveOnceThatHasCaughtUp(t *testing.T) {
	base := st.All(withDirectory(state.DirectorySize{}), drainsA)
	both := func(c *st.Cluster) string { return decision(c) + "; " + conversionSteps(c) }
	behind := func(c *st.Cluster) { c.Member("b").Status.CaughtUp = false }

	st.Check(t, base, both, st.Cases[string]{
		"start-move b; ": {"not moving": nil},
		"; ":             {"syncing": st.All(st.Moving(state.MoveSyncing), behind)},
		"; request wal":  {"caught up": st.Moving(state.MoveSyncing)},
	})
}

func TestAllocationsStopOnlyIfTheConversionCanSucceed(t *testing.T) {
	forUser := measured(state.ConvertForUser, state.ConversionMeasuring)
	forDrain := st.All(drainsA, measured(state.ConvertForDrain, state.ConversionMeasuring))
	exactly := func(c *st.Cluster) { c.Volume.Conversion.CapacityMB, c.Volume.Conversion.Exact = 100, true }

	st.Check(t, isPlain, conversionSteps, st.Cases[string]{
		"stop data": {
			"asked for":        forUser,
			"most of the pool": st.All(forUser, sized(state.DirectorySize{DataMB: 9000})),
			"drain":            forDrain,
		},
		"end data": {
			"no room":            st.All(forUser, sized(state.DirectorySize{DataMB: 9900})),
			"capacity too small": st.All(forUser, exactly, sized(state.DirectorySize{DataMB: 100})),
			"too few inodes":     st.All(forUser, exactly, sized(state.DirectorySize{Files: 13_000})),
			"node is down":       st.All(forUser, st.Down("a")),
			"has become large":   st.All(forDrain, sized(state.DirectorySize{DataMB: 1025})),
			"target is full":     st.All(forDrain, full("b")),
			"drain is canceled":  measured(state.ConvertForDrain, state.ConversionMeasuring),
		},
		"end data failed": {
			"no room for a job": st.All(measured(state.ConvertForJob, state.ConversionMeasuring), poolOf("a", 10)),
		},
		"": {
			"not measured": st.All(forUser, func(c *st.Cluster) { c.Volume.Conversion.Measured = false }),
			"no budget":    st.All(forDrain, func(c *st.Cluster) { c.Job.Priority = 1 }),
		},
	})
}

func TestCapacityOfAConvertedDirectory(t *testing.T) {
	base := st.All(isPlain, measured(state.ConvertForUpdate, state.ConversionStopping), st.Stopping, st.Exited)
	stated := func(c *st.Cluster) { c.Volume.Conversion.CapacityMB = 500 }
	copying := func(c *st.Cluster) { c.Volume.Conversion.Phase = state.ConversionCopying }

	st.Check(t, base, conversionSteps, st.Cases[string]{
		"copy data 312 MiB, grows: true":  {"empty": nil},
		"copy data 500 MiB, grows: false": {"fits": st.All(stated, sized(state.DirectorySize{DataMB: 400}))},
		"copy data 901 MiB, grows: true":  {"exceeds": st.All(stated, sized(state.DirectorySize{DataMB: 500}))},
		"":                                {"still in use": st.Running},
		"end data failed":                 {"the node has reported a problem": copying},
	})
}
