package apiserver

import (
	"github.com/drover-io/drover/state"
)

func fakeExplainAlloc(snap *state.Snapshot, id string, _ int64) *state.AllocExplanation {
	a := snap.Alloc(id)
	if a == nil {
		return nil
	}
	return &state.AllocExplanation{AllocID: id, Chosen: state.NodeScore{NodeID: a.NodeID, Rank: 1}}
}

func fakeExplainNode(snap *state.Snapshot, id string, _ int64) *state.NodeExplanation {
	n := snap.Node(id)
	if n == nil {
		return nil
	}
	return &state.NodeExplanation{NodeID: id, Status: n.Status}
}

func fakeOverview(snap *state.Snapshot, cluster state.ClusterHealth, _ func(string) bool, _ int64) *state.Overview {
	o := &state.Overview{Index: snap.Index(), Cluster: cluster}
	for a := range snap.Allocs() {
		if crash := a.TaskStates.Get("server").Crash; crash != nil {
			p := state.Problem{Subject: state.Subject{Namespace: a.Namespace}, Why: crash.Reason, Tail: crash.Stderr}
			o.Problems, o.Warnings = append(o.Problems, p), append(o.Warnings, p)
		}
	}
	return o
}

func fakeTopology(snap *state.Snapshot, _ int64) *state.Topology {
	t := &state.Topology{Index: snap.Index()}
	for n := range snap.Nodes() {
		t.Nodes.Name = append(t.Nodes.Name, n.Name)
	}
	return t
}

func fakeRoom(snap *state.Snapshot, send *state.RoomAsk, _ int64) *state.Room {
	return &state.Room{Index: snap.Index(), Count: send.Count}
}

func fakePlanDrain(snap *state.Snapshot, id string, _ state.Drain, _ int64) *state.DrainPlan {
	if snap.Node(id) == nil {
		return nil
	}
	return &state.DrainPlan{NodeID: id}
}

func fakeStandings(*state.Snapshot, int64) func(*state.Job) state.Standing {
	return func(j *state.Job) state.Standing {
		if j.Stop {
			return state.StandingStopped
		}
		return state.StandingRunning
	}
}
