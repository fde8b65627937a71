package state_test

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// places reports whether the plan verifier accepts an allocation of a second job, web, that mounts the volume. edits
// apply to that job.
func places(nodeID string, edits ...st.Change) func(*st.Cluster) bool {
	return func(c *st.Cluster) bool {
		c.Job = c.AddJob("web", "data")
		st.All(edits...)(c)

		rec := state.PlanRecord{Namespace: c.Job.Namespace, JobID: "web", TaskGroup: "main"}
		rec.Index, rec.Node = []int{0}, []int{0}
		return placed(c, rec, nodeID) == 1
	}
}

func planOf(rec state.PlanRecord, nodeIDs ...string) state.ApplyPlan {
	plan := state.ApplyPlan{Term: st.Term, Seed: [16]byte{0x80}, Records: []state.PlanRecord{rec}}
	for _, id := range nodeIDs {
		plan.Nodes = append(plan.Nodes, state.NodeRef{ID: id})
	}
	return plan
}

func placed(c *st.Cluster, rec state.PlanRecord, nodeIDs ...string) int {
	return c.After(planOf(rec, nodeIDs...)).AllocCount() - c.Snapshot().AllocCount()
}

func singleton(c *st.Cluster) { c.Job.TaskGroups[0].Singleton = true }

func hostVolume(shared bool) st.Change {
	return func(c *st.Cluster) {
		st.NoSingleton(c)
		c.Delete(c.Volume)
		for _, id := range []string{"a", "b"} {
			c.Node(id).HostVolumes = map[string]state.HostVolume{"data": {Shared: shared}}
		}
	}
}

func volumeModes(modes ...string) st.Change {
	return func(c *st.Cluster) { c.Volume.AccessModes = modes }
}

func TestOneWriterOnANode(t *testing.T) {
	exclusive := st.AccessMode("single-node-single-writer")
	st.Check(t, nil, places("a"), st.Cases[bool]{
		true: {
			"exited":       st.Exited,
			"fenced":       st.Fenced,
			"reader":       st.ReadOnly,
			"no singleton": st.NoSingleton,
			"shares":       st.AccessMode("single-node-multi-writer"),
		},
		false: {
			"singleton":        nil,
			"stopping":         st.Stopping,
			"exclusive writer": st.All(directory, exclusive),
			"exclusive volume": st.All(directory, volumeModes("single-node-single-writer")),
		},
	})

	st.Check(t, nil, places("a", st.ReadOnly), st.Cases[bool]{true: {"new reader": nil}})
	for _, alone := range []st.Change{exclusive, singleton, st.AccessMode("multi-node-single-writer")} {
		st.Check(t, st.NoSingleton, places("a", alone), st.Cases[bool]{
			true:  {"after a writer": st.Exited},
			false: {"beside a writer": nil},
		})
	}
}

func TestOneWriterInTheCluster(t *testing.T) {
	exclusive := st.AccessMode("multi-node-single-writer")
	leased := func(c *st.Cluster) { c.Alloc.Singleton = true }
	cases := st.Cases[bool]{
		true: {
			"exited":        st.Exited,
			"reader":        st.ReadOnly,
			"declared lost": st.Lost("a"),
			"removed":       st.Removed("a"),
			"fenced":        st.All(leased, st.Fenced),
		},
		false: {
			"running":           nil,
			"stopping":          st.Stopping,
			"partitioned":       st.All(st.Stopping, st.Down("a")),
			"lost with a lease": st.All(leased, st.Lost("a")),
		},
	}
	twoInOnePlan := func(c *st.Cluster) int {
		c.Job.TaskGroups[0].Count = 2
		rec := state.PlanRecord{Namespace: c.Job.Namespace, JobID: c.Job.ID, TaskGroup: "main"}
		rec.Index, rec.Node = []int{0, 1}, []int{0, 1}
		return placed(c, rec, "a", "b")
	}

	for name, kind := range map[string]st.Change{"share": share, "CSI": st.CSIVolume, "host": hostVolume(true)} {
		t.Run(name, func(t *testing.T) {
			st.Check(t, st.All(kind, exclusive), places("b"), cases)
			st.Check(t, kind, places("b", exclusive), cases)
			st.Check(t, st.All(kind, st.Exited), twoInOnePlan, st.Cases[int]{1: {"one": exclusive}, 2: {"many": nil}})
		})
	}
}

func TestRemoteVolumeOnOneNode(t *testing.T) {
	oneNode := st.AccessMode("single-node-multi-writer")
	st.Check(t, share, places("a"), st.Cases[bool]{true: {"same node": oneNode}})
	st.Check(t, share, places("b"), st.Cases[bool]{false: {"by default": volumeModes("single-node-multi-writer")}})
	st.Check(t, share, places("b", oneNode), st.Cases[bool]{false: {"new claim": nil}})
	st.Check(t, st.All(st.CSIVolume, oneNode), places("b"), st.Cases[bool]{
		true:  {"fenced": st.ClaimState(state.CSIClaimFenced), "down and unclaimed": st.All(unclaimed, st.Down("a"))},
		false: {"attached": nil, "detaching": st.ClaimState(state.CSIClaimDetaching), "about to claim": unclaimed},
	})
}

func TestNoPlacementWithoutTheCurrentData(t *testing.T) {
	deleted := func(c *st.Cluster) { c.Volume.Deleted = true }
	foreign := st.Row(&state.VolumeOwner{Name: "data", Key: "data", Namespace: "team"})
	st.Check(t, st.Exited, places("a"), st.Cases[bool]{
		true: {
			"pool": nil, "syncing": st.Moving(state.MoveSyncing), "directory": directory, "host": hostVolume(false),
		},
		false: {
			"frozen":          st.Moving(state.MoveStopping),
			"converting":      func(c *st.Cluster) { c.Volume.Dir = "first" },
			"deleted":         deleted,
			"missing image":   st.ImageMissing,
			"failed disk":     func(c *st.Cluster) { c.Member("a").Status.DiskFailed = true },
			"unrepairable":    func(c *st.Cluster) { c.Member("a").Status.Unrepairable = true },
			"conflict":        func(c *st.Cluster) { c.Member("a").Status.Conflict = true },
			"newer data":      st.Ahead("b"),
			"old agent":       func(c *st.Cluster) { c.Node("a").Level = 3 },
			"being restored":  restoring,
			"data lost":       st.Row(&state.VolumeOwner{Name: "data", Key: "data", DataLost: true}),
			"missing files":   st.All(directory, directoryMissing),
			"being copied":    st.All(directory, copying),
			"read-only":       volumeModes("single-node-reader-only"),
			"read-only share": st.All(share, volumeModes("multi-node-reader-only")),
			"deleted named": st.All(directory, deleted, func(c *st.Cluster) {
				c.Volume.Old = []state.VolumeDir{{NodeID: "a", Dir: "named:a"}}
			}),
			"deleted share":   st.All(share, deleted),
			"deleted CSI":     st.All(st.CSIVolume, deletingCSI),
			"of another team": st.All(hostVolume(false), foreign),
		},
	})

	st.Check(t, st.Exited, places("b"), st.Cases[bool]{false: {"on a replica": nil, "on another node": directory}})
	st.Check(t, st.Exited, places("a", st.AccessMode("single-node-multi-writer")), st.Cases[bool]{
		false: {"mode not allowed": volumeModes("single-node-single-writer")},
	})
}

func TestSnapshotReaderNeedsAUsableCopy(t *testing.T) {
	latest := st.Request(func(r *state.VolumeRequest) { r.At = state.VolumeAtLatest })
	st.Check(t, nil, places("b", latest), st.Cases[bool]{
		true: {"up to date": nil},
		false: {
			"unverified":         unverified,
			"lagging":            func(c *st.Cluster) { c.Member("b").Lagging = true },
			"failing":            func(c *st.Cluster) { c.Member("b").Status.Problem = "timeout" },
			"earlier generation": func(c *st.Cluster) { c.Member("b").Status.Generation = 1 },
			"superseded":         st.Ahead("a"),
			"no pool volume":     share,
		},
	})
}

func TestSingletonNeedsANodeThatCanFence(t *testing.T) {
	st.Check(t, hostVolume(false), places("b", singleton), st.Cases[bool]{
		true: {"can fence": nil},
		false: {
			"old agent": func(c *st.Cluster) { c.Node("b").Level = 3 },
			"refuses":   func(c *st.Cluster) { c.Node("b").Attributes = map[string]string{state.AttrNoFencing: "no"} },
		},
	})
}

func TestOnlyALeaseIsFenced(t *testing.T) {
	fences := func(c *st.Cluster) bool {
		a := c.After(state.FenceAllocs{Term: st.Term, AllocIDs: []string{"unknown", c.Alloc.ID}}).Alloc(c.Alloc.ID)
		return a.Fenced && a.TerminalDesired()
	}
	st.Check(t, nil, fences, st.Cases[bool]{
		true:  {"running": nil, "stopping": st.Stopping},
		false: {"exited": st.Exited, "no singleton": st.NoSingleton},
	})
}

func TestPlacementCreatesAVolumeOnlyUnderAFreeName(t *testing.T) {
	creates := func(c *st.Cluster) bool {
		rec := state.PlanRecord{Namespace: c.Job.Namespace, JobID: c.Job.ID, TaskGroup: "main"}
		rec.Index, rec.Node = []int{0}, []int{0}
		v := c.After(planOf(rec, "a")).Volume("data")
		return v != nil && v.Pool != nil && !v.Pool.Created
	}
	free := func(c *st.Cluster) { c.Delete(c.Volume) }
	shared := &state.VolumeOwner{Name: "data", Key: "data", Namespace: "team", SharedWith: []string{"default"}}

	base := st.All(st.Stopping, st.Exited, st.Request(func(r *state.VolumeRequest) { r.CapacityMB = 100 }))
	st.Check(t, base, creates, st.Cases[bool]{
		true: {"free": free},
		false: {
			"pool":            nil,
			"directory":       directory,
			"named":           namedVolume,
			"of another team": st.All(free, st.Row(shared)),
			"no room":         st.All(free, func(c *st.Cluster) { c.Node("a").Resources.PoolMB = 99 }),
		},
	})
}
