package state_test

import (
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func poolChange(op, nodeID string) state.Command {
	return state.ChangePoolVolumes{Term: st.Term, Op: op, NodeID: nodeID, Volumes: []state.VolumeRef{{Key: "data"}}}
}

func primaryAfter(cmd state.Command, key string) func(*st.Cluster) string {
	return func(c *st.Cluster) string { return c.After(cmd).Volume(key).NodeID }
}

func unverified(c *st.Cluster) { c.Member("b").Status.Ready = false }

func failoverAfter(d time.Duration) st.Change {
	return func(c *st.Cluster) { c.Volume.Pool.Policy.FailoverAfter = &d }
}

func TestAutomaticFailoverIsCheckedAgain(t *testing.T) {
	base := st.All(st.Down("a"), st.Fenced, failoverAfter(0))
	st.Check(t, base, primaryAfter(poolChange(state.PoolFailOver, "b"), "data"), st.Cases[string]{
		"b": {
			"fenced":        nil,
			"much later":    st.Elapsed(time.Hour),
			"declared lost": st.All(failoverAfter(time.Hour), st.Lost("a")),
			"lost image":    st.All(st.Ready("a"), st.ImageMissing),
		},
		"a": {
			"returned":             st.Ready("a"),
			"disconnected":         st.All(st.Disconnected("a"), st.ImageMissing),
			"too early":            failoverAfter(time.Second),
			"not fenced":           st.Stopping,
			"not fenced, level 4":  st.All(st.Stopping, func(c *st.Cluster) { c.Level = 4 }),
			"lost image in use":    st.All(st.Ready("a"), st.ImageMissing, st.Stopping),
			"stale decision":       func(c *st.Cluster) { c.Volume.ModifyIndex++ },
			"deleted":              func(c *st.Cluster) { c.Volume.Deleted = true },
			"target down":          st.Down("b"),
			"target's disk failed": func(c *st.Cluster) { c.Member("b").Status.DiskFailed = true },
			"target has no pool":   func(c *st.Cluster) { c.Node("b").Resources.PoolMB = 0 },
			"age unknown":          func(c *st.Cluster) { c.Member("b").AsOf = 0 },
			"beyond max_loss":      st.All(st.Elapsed(time.Hour), st.Fenced),
			"newer data":           st.All(st.SecondReplica, st.Ahead("c")),
		},
	})
}

func TestLossIsNeverUnderstated(t *testing.T) {
	loss := func(c *st.Cluster) time.Duration {
		return c.Snapshot().PoolLoss(c.Volume, c.Now+int64(time.Hour)).AtMost
	}
	st.Check(t, st.Exited, loss, st.Cases[time.Duration]{
		0: {"singleton has exited": nil, "unused on a down node": st.All(st.NoSingleton, st.Down("a"))},
		2 * time.Hour: {"older replica": st.All(st.SecondReplica, func(c *st.Cluster) {
			c.Member("c").AsOf -= int64(2 * time.Hour)
		})},
		time.Hour: {
			"running":      st.Running,
			"partitioned":  st.All(st.Running, st.Down("a")),
			"no singleton": st.NoSingleton,
			"stopped job":  func(c *st.Cluster) { c.Job.Stop = true },
			"batch":        func(c *st.Cluster) { c.Job.Type = state.JobTypeBatch },
			"scaled down":  func(c *st.Cluster) { c.Job.TaskGroups[0].Count = 0 },
			"may have started": st.All(st.Down("a"), func(c *st.Cluster) {
				a := c.AddAlloc(c.Job, "a")
				a.ClientStatus, a.TaskStates = state.ClientPending, state.TaskStates{}
			}),
		},
	})
}

func TestManualFailover(t *testing.T) {
	toB, toBest := state.FailoverVolume{Name: "data", NodeID: "b"}, state.FailoverVolume{Name: "data"}
	reinstalled := func(c *st.Cluster) {
		c.Member("c").Role, c.Member("c").Status.Keeps = state.PoolRetained, []string{"lost-date-2"}
	}
	walOnC := st.All(st.SecondReplica, st.SecondVolume(func(p *state.PoolVolume) { p.Members[1].NodeID = "c" }))

	st.Check(t, st.Down("a"), primaryAfter(toB, "data"), st.Cases[string]{
		"b": {"primary down": nil, "chosen although unverified": unverified},
		"a": {
			"primary works":   st.Ready("a"),
			"target down":     st.Down("b"),
			"failed disk":     func(c *st.Cluster) { c.Member("b").Status.DiskFailed = true },
			"unrepairable":    func(c *st.Cluster) { c.Member("b").Status.Unrepairable = true },
			"splits the unit": walOnC,
		},
	})
	st.Check(t, st.Down("a"), primaryAfter(toBest, "data"), st.Cases[string]{
		"a": {"unverified": unverified},
		"b": {"first is more recent": st.All(st.Elapsed(-time.Second), st.SecondReplica)},
		"c": {
			"last is more recent": st.All(st.Elapsed(time.Second), st.SecondReplica),
			"newer data":          st.All(st.SecondReplica, st.Ahead("c")),
			"reinstalled":         st.All(st.SecondReplica, reinstalled),
			"whole unit":          walOnC,
		},
	})
	st.Check(t, st.Down("a"), primaryAfter(toB, "wal"), st.Cases[string]{
		"b": {"second follows": st.SecondVolume(nil)},
		"a": {
			"unrelated":            func(c *st.Cluster) { c.AddAlloc(c.AddJob("web", c.AddVolume("wal").Name), "a") },
			"second is unverified": st.SecondVolume(func(p *state.PoolVolume) { p.Member("b").Status.Ready = false }),
		},
	})
}

func TestWriterStopsWhenItLosesTheVolume(t *testing.T) {
	ahead := state.ReportPoolVolumes{Term: st.Term, NodeID: "b", Reports: []state.PoolReport{
		{Key: "data", ID: "data", Status: state.PoolStatus{Epoch: 1, Generation: 3, Conflict: true}},
	}}
	for name, tc := range map[string]struct {
		change st.Change
		cmd    state.Command
		stops  bool
	}{
		"failover":        {st.Down("a"), state.FailoverVolume{Name: "data"}, true},
		"freeze":          {st.Moving(state.MoveSyncing), poolChange(state.PoolFreeze, ""), true},
		"lost image":      {st.ImageMissing, poolChange(state.PoolFence, ""), true},
		"newer data":      {nil, ahead, true},
		"intact image":    {nil, poolChange(state.PoolFence, ""), false},
		"start of a move": {nil, poolChange(state.PoolStartMove, "b"), false},
	} {
		c := st.New(t, tc.change)
		if got := c.After(tc.cmd).Alloc(c.Alloc.ID).TerminalDesired(); got != tc.stops {
			t.Errorf("%s: stopped = %t, want %t", name, got, tc.stops)
		}
	}
}

func TestMoveIsCheckedAgain(t *testing.T) {
	neverCreated := func(c *st.Cluster) { c.Volume.Pool.Created = false }
	st.Check(t, nil, changes(poolChange(state.PoolStartMove, "c")), st.Cases[bool]{
		true: {"starts": nil},
		false: {
			"lost image":    st.ImageMissing,
			"never created": neverCreated,
			"target down":   st.Down("c"),
			"target full":   func(c *st.Cluster) { c.Node("c").Resources.PoolMB = 99 },
		},
	})
	st.Check(t, neverCreated, changes(poolChange(state.PoolRelocate, "c")), st.Cases[bool]{
		true:  {"empty": nil},
		false: {"has a directory": func(c *st.Cluster) { c.Volume.Dir = "first" }},
	})

	for op, phase := range map[string]string{state.PoolSeal: state.MoveStopping, state.PoolSwitch: state.MoveSealing} {
		st.Check(t, st.All(st.Moving(phase), st.Exited), changes(poolChange(op, "")), st.Cases[bool]{
			true:  {op: nil},
			false: {op + " in use": st.Stopping, op + " without a target": st.Disconnected("b")},
		})
	}
}

func TestMembersAreCheckedAgain(t *testing.T) {
	role := func(op, nodeID string) func(*st.Cluster) string {
		return func(c *st.Cluster) string {
			if m := c.After(poolChange(op, nodeID)).Volume("data").Pool.Member(nodeID); m != nil {
				return m.Role
			}
			return ""
		}
	}

	st.Check(t, st.SecondReplica, role(state.PoolRelease, "b"), st.Cases[string]{
		state.PoolRemoved:  {"surplus": nil},
		state.PoolRetained: {"being read": func(c *st.Cluster) { c.Alloc.NodeID = "b" }},
		state.PoolReplica:  {"primary disconnected": st.Disconnected("a")},
	})
	st.Check(t, nil, role(state.PoolForget, "b"), st.Cases[string]{
		"":                {"removed": st.Removed("b")},
		state.PoolReplica: {"only down": st.Down("b")},
	})
	for op, change := range map[string]st.Change{
		state.PoolForget: st.Removed("a"), state.PoolAddReplica: nil, state.PoolStartMove: nil,
	} {
		st.Check(t, change, role(op, "a"), st.Cases[string]{state.PoolPrimary: {op: nil}})
	}
}

func TestPoolVolumeOnlyGrows(t *testing.T) {
	for mb, want := range map[int64]bool{99: false, 1000: true, 1001: false} {
		if got := changes(state.UpdateVolume{Name: "data", CapacityMB: mb})(st.New(t)); got != want {
			t.Errorf("resized to %d MiB: %t, want %t", mb, got, want)
		}
	}
}

func TestOnlyAReplicaReceivesAVolume(t *testing.T) {
	receives := func(c *st.Cluster) bool { return c.Snapshot().ReceivesPoolVolume("b", "a", "data") }
	st.Check(t, nil, receives, st.Cases[bool]{
		true: {"replica": nil},
		false: {
			"other volume":  func(c *st.Cluster) { c.Volume.Pool.ID = "other" },
			"other primary": func(c *st.Cluster) { c.Volume.NodeID = "c" },
			"no member":     func(c *st.Cluster) { c.Member("b").NodeID = "c" },
			"released":      func(c *st.Cluster) { c.Member("b").Role = state.PoolRetained },
		},
	})
}

func TestLastImageOnANode(t *testing.T) {
	st.Check(t, nil, func(c *st.Cluster) bool { return c.Snapshot().LastImageOn(c.Volume, "b") }, st.Cases[bool]{
		false: {"replica": nil},
		true:  {"primary down": st.Down("a"), "former primary": func(c *st.Cluster) { c.Member("b").KeepAs = "lost" }},
	})
}

func TestJobConfiguresOnlyItsOwnVolume(t *testing.T) {
	grows := func(c *st.Cluster) bool {
		return c.After(state.RegisterJob{Job: c.Job}).Volume(c.Volume.Key()).Pool.CapacityMB == 200
	}
	st.Check(t, st.Request(func(r *state.VolumeRequest) { r.CapacityMB = 200 }), grows, st.Cases[bool]{
		true: {"own": nil},
		false: {
			"other namespace": func(c *st.Cluster) { c.Volume.Namespace, c.Volume.Scoped = "team", true },
			"other name":      func(c *st.Cluster) { c.Volume.Name = "data[0]" },
			"deleted":         func(c *st.Cluster) { c.Volume.Deleted = true },
		},
	})
}

func TestStopsOnFailedDisk(t *testing.T) {
	failed := func(c *st.Cluster) { c.Member("a").Status.DiskFailed = true }
	st.Check(t, nil, func(c *st.Cluster) bool { return c.Snapshot().StopsOnFailedDisk(c.Alloc) }, st.Cases[bool]{
		true:  {"may hang": st.All(st.Stopping, failed)},
		false: {"running": failed, "working disk": st.Stopping},
	})
}
