package server

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/state"
)

// returnGrace is how long a node has to reach a new or activated leader before it is removed. A restored state may
// say that it is down although it has returned since.
const returnGrace = 10 * time.Minute

// removeDownWorkers applies server.remove_down_after. It removes nodes as an operator does, because a node whose row
// was merely deleted would keep its key, and return without its drain or its upgrade.
func (t *term) removeDownWorkers(ctx context.Context) error {
	after := t.s.cfg.Server.RemoveDownAfter
	if after == 0 {
		return nil
	}

	if t.s.store.Snapshot().Passive() {
		t.passiveAt = t.clock.Now()
	}

	peers := t.s.raft.Peers()
	for n := range t.s.store.Snapshot().PresentNodes() {
		snap := t.s.store.Snapshot() // the node may have returned during the previous commit
		if n.Status != state.NodeStatusDown {
			continue
		}

		now := t.clock.Now()
		silent := min(t.leases.Age(n.ID, time.Now()), time.Duration(now-t.passiveAt))
		if !isExpiredWorker(snap, peers, n.ID, after, silent, now) {
			continue
		}
		if _, _, err := t.s.commit(ctx, state.RemoveNode{NodeID: n.ID, Name: n.Name, Time: t.clock.Now()}); err != nil {
			return err
		}
		t.s.log.Info("removed a worker that was down", "node", n.Name, "remove_down_after", after)
	}
	return nil
}

// isExpiredWorker reports whether a worker has been down for some time, and can be removed without an operator.
// silent is how long it has not contacted this leader, although it could have.
func isExpiredWorker(
	snap *state.Snapshot, peers []consensus.Peer, id string, after, silent time.Duration, now int64,
) bool {
	if silent < min(after, returnGrace) {
		return false
	}
	n := snap.Node(id)
	if n == nil || n.Status != state.NodeStatusDown || now-n.StatusUpdatedAt < int64(after) {
		return false
	}

	beingSecured := !snap.Secured() && snap.Keyring() != nil
	if beingSecured || snap.Passive() {
		return false
	}

	isPeer := slices.ContainsFunc(peers, func(p consensus.Peer) bool { return p.ID == id })
	joinedAsServer := snap.Secured() && snap.MayServe(id)
	return !isPeer && !joinedAsServer && !isAwaited(snap, id)
}

// isAwaited reports whether a node has data or claims, or allocations that a disconnect block lets it keep. Only an
// operator can know that such a machine is off.
func isAwaited(snap *state.Snapshot, nodeID string) bool {
	for a := range snap.AllocsByNode(nodeID) {
		if awaitsNode(snap, a) {
			return true
		}
	}
	return snap.HasVolume(nodeID) || snap.AwaitsNode(nodeID)
}

func awaitsNode(snap *state.Snapshot, a *state.Alloc) bool {
	of := snap.JobGroupOf(a)
	g := of.Group
	switch {
	case g == nil:
		return snap.HoldsClaim(a)
	case state.OnEveryNode(a.JobType): // no other node needs its host volumes
		isShared := func(r state.VolumeRequest) bool {
			return snap.Volume(snap.VolumeKey(a.Namespace, r.SourceOf(a.Index), r.Named())) != nil
		}
		return snap.HoldsClaim(a) &&
			(g.MountsInlineShares() || slices.ContainsFunc(snap.VolumeRequests(of.Job, g), isShared))
	}

	mayHaveData := a.JobType == state.JobTypeService && g.MountsVolumes() && a.NextAllocation == ""
	mayReconnect := g.Disconnect != nil && a.IsToRun()
	return mayHaveData || mayReconnect || snap.HoldsClaim(a)
}
