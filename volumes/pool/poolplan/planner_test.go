package poolplan

import (
	"strings"
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// testPlacer fits allocations on every node that has memory. Only a job with priority 0 may be disrupted.
type testPlacer struct{ *st.Cluster }

func (p testPlacer) Rejections(_ []User, _ []string, nodeID string) []string {
	if p.Node(nodeID).Resources.MemoryMB == 0 {
		return []string{"no memory"}
	}
	return nil
}

func (p testPlacer) InScope(_ User, nodeID string) bool {
	return p.Node(nodeID).NodePool == state.NodePoolDefault
}
func (testPlacer) Successor(u User) User    { return u }
func (testPlacer) Reserve([]User, string)   {}
func (testPlacer) Admits(User, string) bool { return true }
func (testPlacer) MayStop(u User) bool      { return u.Job.Priority == 0 }

// decision describes the operations that are due, with their nodes.
func decision(c *st.Cluster) string {
	var steps []string
	cmds, _ := NewPlanner(c.Snapshot(), c.Now, testPlacer{c}).Decide()
	for _, cmd := range cmds {
		change := cmd.(state.ChangePoolVolumes)
		steps = append(steps, strings.TrimSpace(change.Op+" "+change.NodeID))
	}
	return strings.Join(steps, ", ")
}

func full(id string) st.Change { return func(c *st.Cluster) { c.Node(id).Resources.MemoryMB = 0 } }

func unverified(id string) st.Change {
	return func(c *st.Cluster) { c.Member(id).Status.Ready = false }
}

func unconfirmed(id string) st.Change { return func(c *st.Cluster) { c.Member(id).Epoch++ } }

func neverCreated(c *st.Cluster) { c.Volume.Pool.Created = false }

func stopped(c *st.Cluster) { c.Job.Stop = true }

// split gives the job a second volume whose primary is on b.
func split(c *st.Cluster) {
	st.SecondVolume(func(p *state.PoolVolume) { p.Members[0].NodeID, p.Members[1].NodeID = "b", "c" })(c)
}

func failoverAfter(d time.Duration) st.Change {
	return func(c *st.Cluster) { c.Volume.Pool.Policy.FailoverAfter = &d }
}

func TestFailoverFromALostNode(t *testing.T) {
	withWAL := func(edit func(*state.PoolVolume)) st.Change {
		return st.All(st.SecondVolume(edit), st.Elapsed(time.Hour))
	}
	reinstalled := func(c *st.Cluster) {
		c.Member("c").Role, c.Member("c").Status.Keeps = state.PoolRetained, []string{"lost-date-2"}
	}

	st.Check(t, st.All(st.Down("a"), st.Fenced, failoverAfter(0)), decision, st.Cases[string]{
		"failover b": {"fenced": nil, "two volumes": withWAL(nil), "fits elsewhere": full("b")},
		"failover c": {"more recent replica": st.All(st.Elapsed(time.Second), st.SecondReplica)},
		"relocate b": {"never created": neverCreated},
		"": {
			"lease not expired":     st.Running,
			"only disconnected":     st.Disconnected("a"),
			"too early":             failoverAfter(time.Second),
			"no singleton":          st.All(st.NoSingleton, st.Exited),
			"another writer":        func(c *st.Cluster) { c.AddAlloc(c.AddJob("other", "data"), "a") },
			"only a reader":         st.ReadOnly,
			"stopped job":           stopped,
			"unverified replica":    unverified("b"),
			"offline replica":       st.Down("b"),
			"beyond max_loss":       func(c *st.Cluster) { c.Member("b").AsOf -= int64(time.Hour) },
			"better copy":           st.All(st.SecondReplica, reinstalled),
			"fits nowhere":          st.All(full("b"), full("c")),
			"second is unverified":  withWAL(func(p *state.PoolVolume) { p.Member("b").Status.Ready = false }),
			"second is too old":     withWAL(func(p *state.PoolVolume) { p.Member("b").AsOf = 1 }),
			"may be created by now": st.All(neverCreated, st.Disconnected("a")),
			"being converted":       st.All(neverCreated, unverified("b"), func(c *st.Cluster) { c.Volume.Dir = "d" }),
		},
	})
}

func TestFailoverFromALostImage(t *testing.T) {
	st.Check(t, st.All(st.ImageMissing, failoverAfter(0)), decision, st.Cases[string]{
		"fence":      {"running": nil},
		"failover b": {"exited": st.Exited},
		"": {
			"stopping":    st.Stopping,
			"no replica":  unverified("b"),
			"may recover": func(c *st.Cluster) { c.Member("a").Status = state.PoolStatus{Problem: "busy"} },
		},
	})
}

func TestMoveStopsAllocationsOnceTheTargetHasCaughtUp(t *testing.T) {
	failing := func(c *st.Cluster) { c.Member("b").Status.Problem = "timeout" }
	st.Check(t, st.Moving(state.MoveSyncing), decision, st.Cases[string]{
		"freeze":       {"caught up": nil},
		"start-move b": {"second volume": st.SecondVolume(nil)},
		"": {
			"behind":              func(c *st.Cluster) { c.Member("b").Status.CaughtUp = false },
			"unverified":          unverified("b"),
			"failing":             failing,
			"disruption budget":   func(c *st.Cluster) { c.Job.Priority = 1 },
			"source disconnected": st.Disconnected("a"),
			"target disconnected": st.Disconnected("b"),
		},
		"cancel-move": {
			"source down":        st.Down("a"),
			"target down":        st.Down("b"),
			"target ineligible":  func(c *st.Cluster) { c.Node("b").Eligibility = state.NodeIneligible },
			"target full":        full("b"),
			"keeps failing":      st.All(failing, st.Elapsed(syncPatience)),
			"second not created": st.SecondVolume(func(p *state.PoolVolume) { p.Created = false }),
			"would move alone":   func(c *st.Cluster) { c.Volume.Pool.Move.Cause = state.MoveFollows },
		},
	})
}

func TestMoveSealsAnUnusedVolume(t *testing.T) {
	st.Check(t, st.Moving(state.MoveStopping), decision, st.Cases[string]{
		"seal": {"exited": st.Exited},
		"":     {"stopping": st.Stopping},
	})
}

func TestMoveSwitchesAfterTheFinalTransfer(t *testing.T) {
	behind := func(c *st.Cluster) { c.Member("b").Status.Snapshot = "earlier" }
	elsewhere := func(p *state.PoolVolume) {
		p.Move = &state.PoolMove{From: "a", To: "c", Cause: state.MoveFollows, Phase: state.MoveSealing}
		p.Members[1].NodeID = "c"
		p.Members[0].Status.Snapshot, p.Members[1].Status.Snapshot = "final", "final"
	}

	st.Check(t, st.All(st.Moving(state.MoveSealing), st.Exited), decision, st.Cases[string]{
		"switch":       {"transferred": nil, "source down": st.Down("a")},
		"":             {"behind": behind, "in use": st.Stopping},
		"cancel-move":  {"disconnected": st.Disconnected("b"), "overdue": st.All(behind, st.Elapsed(sealTimeout))},
		"start-move b": {"second has another target": st.SecondVolume(elsewhere)},
	})
}

func TestSurplusReplicaIsReleased(t *testing.T) {
	retained := func(c *st.Cluster) { c.Member("c").Role = state.PoolRetained }
	base := st.All(st.SecondReplica, full("c")) // b is the better place
	st.Check(t, base, decision, st.Cases[string]{
		"release c": {"surplus": nil, "nothing to retain": retained},
		"": {
			"wanted":              func(c *st.Cluster) { c.Volume.Pool.Policy.Replicas = 2 },
			"unconfirmed primary": unconfirmed("a"),
			"other unconfirmed":   unconfirmed("b"),
			"other unverified":    unverified("b"),
			"other lagging":       func(c *st.Cluster) { c.Member("b").Lagging = true },
			"former primary":      func(c *st.Cluster) { c.Member("c").KeepAs = "lost" },
			"mismatch":            func(c *st.Cluster) { c.Member("c").Status.Mismatch = true },
			"contents unknown":    st.All(retained, unconfirmed("c")),
			"own snapshots":       st.All(retained, func(c *st.Cluster) { c.Member("c").Status.Keeps = []string{"s"} }),
			"in use":              st.All(retained, func(c *st.Cluster) { c.Alloc.NodeID = "c" }),
			"too few others": st.All(retained, st.Down("c"), func(c *st.Cluster) {
				c.Volume.Pool.Policy.Replicas = 2
			}),
			"only complete unit": st.SecondVolume(func(p *state.PoolVolume) {
				p.Members = append(p.Members, p.Members[1])
				p.Members[1].Status.Ready, p.Members[2].NodeID = false, "c"
			}),
		},
	})
}

func TestMissingReplicaIsAdded(t *testing.T) {
	diskFailing := []state.Condition{{Code: state.ConditionDiskFailing}}
	otherPool := func(c *st.Cluster) { c.Node("c").NodePool = "other" }
	confined := &state.Namespace{
		Name: state.NamespaceDefault, NodePoolConfiguration: &state.NamespaceNodePools{Allowed: []string{}},
	}
	retained := st.All(st.SecondReplica, func(c *st.Cluster) { c.Member("c").Role = state.PoolRetained })

	st.Check(t, func(c *st.Cluster) { c.Volume.Pool.Policy.Replicas = 2 }, decision, st.Cases[string]{
		"add-replica c": {"missing": nil, "without jobs": stopped, "former replica": retained},
		"": {
			"never created":      neverCreated,
			"awaits a restore":   st.Row(&state.VolumeOwner{Name: "data", Key: "data", DataLost: true}),
			"node down":          st.Down("c"),
			"node ineligible":    func(c *st.Cluster) { c.Node("c").Eligibility = state.NodeIneligible },
			"pool too small":     func(c *st.Cluster) { c.Node("c").Resources.PoolMB = 99 },
			"failing node":       func(c *st.Cluster) { c.Node("c").Conditions = diskFailing },
			"newer data":         st.All(retained, func(c *st.Cluster) { c.Member("c").Status.Conflict = true }),
			"failed disk":        st.All(retained, func(c *st.Cluster) { c.Member("c").Status.DiskFailed = true }),
			"not the job's pool": otherPool,
			"not the same pool":  st.All(otherPool, stopped),
			"forbidden pool":     st.All(otherPool, stopped, retained, st.Row(confined)),
		},
	})
}

func TestUselessReplicaIsReplaced(t *testing.T) {
	failing := func(c *st.Cluster) { c.Member("b").Status.Problem, c.Member("b").Lagging = "timeout", true }
	st.Check(t, nil, decision, st.Cases[string]{
		"": {"healthy": nil, "rebooting": st.Down("b")},
		"add-replica c": {
			"down":            st.All(st.Down("b"), st.Elapsed(replicaGrace)),
			"failing":         failing,
			"failed disk":     func(c *st.Cluster) { c.Member("b").Status.DiskFailed = true },
			"ineligible":      func(c *st.Cluster) { c.Node("b").Eligibility = state.NodeIneligible },
			"no storage pool": func(c *st.Cluster) { c.Node("b").Resources.PoolMB = 0 },
			"other node pool": func(c *st.Cluster) { c.Node("b").NodePool = "other" },
		},
	})
}

func TestLastImageStaysOnRecord(t *testing.T) {
	st.Check(t, nil, decision, st.Cases[string]{
		"forget b": {"removed": st.Removed("b"), "collected": func(c *st.Cluster) { c.Delete(c.Node("b")) }},
		"": {
			"primary down":    st.All(st.Removed("b"), st.Down("a")),
			"removed primary": st.All(st.Removed("a"), st.ImageMissing),
		},
	})
}

func draining(c *st.Cluster) { c.Node("a").Drain = &state.Drain{Deadline: c.Now + 1} }

func TestDrainMovesWholeUnits(t *testing.T) {
	written := func(p *state.PoolVolume) { p.Primary().Status.Unit = []string{"data", "wal"} }
	otherPool := func(c *st.Cluster) { c.Node("b").NodePool = "other" }
	st.Check(t, draining, decision, st.Cases[string]{
		"start-move b": {
			"one volume":       nil,
			"two volumes":      st.SecondVolume(nil),
			"of a stopped job": st.All(st.SecondVolume(written), stopped),
		},
		"start-move c": {"replica in another node pool": otherPool},
		"":             {"split": split, "batch": func(c *st.Cluster) { c.Job.Type = state.JobTypeBatch }},
	})
}

func TestDrainWaitsForVolumes(t *testing.T) {
	holds := func(c *st.Cluster) bool {
		return NewPlanner(c.Snapshot(), c.Now, testPlacer{c}).DelaysDrain(c.Node("a"))
	}
	stuck, overdue := st.All(full("b"), full("c")), st.Elapsed(time.Second)
	replica := func(c *st.Cluster) {
		c.Volume.NodeID, c.Member("a").Role, c.Member("b").Role = "b", state.PoolReplica, state.PoolPrimary
		c.Node("a").Eligibility = state.NodeIneligible
	}

	st.Check(t, draining, holds, st.Cases[bool]{
		true: {
			"no target yet":       stuck,
			"about to move":       overdue,
			"moving":              st.All(overdue, st.Moving(state.MoveStopping)),
			"last replica":        replica,
			"replacement syncing": st.All(replica, st.SecondReplica, unverified("c")),
		},
		false: {"no target in time": st.All(stuck, overdue), "lost image": st.ImageMissing},
	})
}

func TestUnitMovesToWhereItsJobFits(t *testing.T) {
	blocked := func(c *st.Cluster) {
		c.Volume.Pool.LastFailover, c.Job.Blocked = &state.PoolFailover{To: "a", Time: c.Now}, &state.Blocked{}
		c.Alloc.CreateTime--
	}
	startedOn := func(id string) st.Change {
		return func(c *st.Cluster) { c.Alloc.NodeID, c.Alloc.CreateTime = id, c.Now }
	}

	st.Check(t, st.All(blocked, full("a"), st.Exited), decision, st.Cases[string]{
		"start-move b": {"blocked": nil, "started elsewhere": startedOn("c")},
		"": {
			"split": split, "in use": st.Running, "unconfirmed": unconfirmed("a"), "has started there": startedOn("a"),
		},
	})
}
