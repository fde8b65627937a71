package histories

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// This file does for pool volumes what their nodes and the leader's loops in volumes/snapleader do. Which snapshots,
// restores, moves and failovers are due is for the real code to decide.

// slotOf returns the slot that a volume belongs to, or 0 if all share it.
func slotOf(volume string) int {
	if strings.HasSuffix(volume, "[1]") {
		return 1
	}
	return 0
}

// stepPool does one step of that work.
func (w *world) stepPool() {
	if w.reportVolumes() {
		return
	}

	if r := w.restore(); r != nil {
		w.stepRestore(r)
	} else if due := w.snap.DueSnapshots(w.app()); len(due) > 0 {
		w.stepSnapshot(due[0])
	}
}

// reportVolumes lets the nodes carry out their assignments, and reports whether there were new ones.
func (w *world) reportVolumes() (changed bool) {
	for v := range w.snap.PoolVolumes() {
		for _, m := range v.Pool.Members {
			status := state.PoolStatus{Epoch: m.Epoch, Generation: v.Pool.Generation, Ready: true}
			status.CaughtUp = v.Pool.Move != nil && v.Pool.Move.To == m.NodeID
			status.Removed = m.Role == state.PoolRemoved
			if v.Pool.Sealing() {
				status.Snapshot = "final"
			}

			isSynced := m.Status.CaughtUp == status.CaughtUp && m.Status.Snapshot == status.Snapshot
			isKnown := v.Pool.Current(&m) && isSynced
			if isKnown || !isUp(w.snap, m.NodeID) || (m.Role == state.PoolRetained && m.Confirmed()) {
				continue
			}

			reports := []state.PoolReport{{Key: v.Key(), ID: v.Pool.ID, Status: status, AsOf: w.snap.Date(w.now)}}
			w.must(state.ReportPoolVolumes{Term: 1, NodeID: m.NodeID, Reports: reports, Time: w.now})
			changed = true
		}
	}
	return changed
}

func (w *world) stepSnapshot(u state.UpdateSnapshot) {
	v := w.snap.Volume(u.Volume)
	cmd := state.RecordSnapshots{
		Term: 1, Namespace: namespace, JobID: subject, JobVersion: w.app().Version, Volume: u.Volume, Time: w.now,
	}

	if w.poolFull || !isUp(w.snap, v.NodeID) {
		cmd.Error = "the node cannot take it"
	} else {
		cmd.Taken = []state.UpdateSnapshot{{
			Volume: u.Volume, Name: u.Name, ID: w.takeSnapshot(u.Volume), Time: w.now, PoolID: v.Pool.ID,
			Generation: v.Pool.Generation, AfterStop: len(w.snap.PrimaryWriters(v)) == 0,
		}}
	}
	if cmd.Error == "" || u.Error == "" {
		w.must(cmd)
	}
}

func (w *world) stepRestore(r *state.SnapshotRestore) {
	next := state.AdvanceSnapshotRestore{Term: 1, CreateIndex: r.CreateIndex, ModifyIndex: r.ModifyIndex, Time: w.now}
	stopping := w.snap.StoppedByRestore(r)
	pending := slices.IndexFunc(r.Volumes, func(v state.RestoredSnapshot) bool { return !w.snap.IsRestored(v) })

	switch {
	case !w.reachesVolumes(r):
		return
	case r.Phase == state.RestorePreparing:
		next.Phase = state.RestoreStopping
	case slices.ContainsFunc(stopping, (*state.Alloc).IsToRun):
		next.Phase = r.Phase
	case len(stopping) > 0:
		return
	case r.Phase == state.RestoreStopping && snaprestore.Acknowledged(w.snap, r) != "":
		next.Phase, next.Problem = state.RestoreCanceled, snaprestore.Acknowledged(w.snap, r)
	case r.Phase == state.RestoreStopping:
		next.Phase = state.RestoreReplacing
	case pending >= 0:
		next.Phase, next.Volumes = r.Phase, slices.Clone(r.Volumes)
		v := &next.Volumes[pending]
		v.RestoredIn, v.KeptID = w.snap.Volume(v.Volume).Pool.Generation, w.takeSnapshot(v.Volume)
		w.replaceData(r, *v)
	default:
		next.Phase = state.RestoreDone
	}

	w.must(next)
	isForgotten := func(v state.RestoredSnapshot) bool { return !w.isRecorded(v.KeptID) }
	if next.Phase == state.RestoreDone && slices.ContainsFunc(r.Volumes, isForgotten) {
		w.violate("data/replaced", "the job does not record the snapshot of the replaced data")
	}
}

// reachesVolumes reports whether the primaries of all volumes of a restore can take part.
func (w *world) reachesVolumes(r *state.SnapshotRestore) bool {
	return !slices.ContainsFunc(r.Volumes, func(v state.RestoredSnapshot) bool {
		return snaprestore.CheckPrimary(w.snap, w.snap.Volume(v.Volume)) != nil
	})
}

// restore returns the restore that is in progress, or nil.
func (w *world) restore() *state.SnapshotRestore {
	if all := w.snap.ActiveSnapshotRestores(); len(all) > 0 {
		return all[0]
	}
	return nil
}

func (w *world) isRestoring() bool { return w.restore() != nil }

// mayRelocate reports whether the planner of pool volumes can have anything to do. Calling it is expensive.
func (w *world) mayRelocate() bool {
	for v := range w.snap.PoolVolumes() {
		isPlaced := v.Pool.Move == nil && len(v.Pool.Members) == 1+v.Pool.Policy.Replicas
		if !isPlaced || !isOpen(w.snap.Node(v.NodeID)) {
			return true
		}
	}
	return false
}

// isMoving reports whether a move keeps allocations off a volume.
func (w *world) isMoving() bool {
	for v := range w.snap.PoolVolumes() {
		if v.Pool.Frozen() {
			return true
		}
	}
	return false
}

// dataRevert returns the command of `drover job revert --data`, or nil if that is refused.
func (w *world) dataRevert() *state.RegisterJob {
	if !w.pool || w.isRestoring() {
		return nil
	}

	revert, err := snaprestore.Default(w.snap, w.app())
	if err != nil {
		return nil
	}
	r, err := snaprestore.Plan(w.snap, []snaprestore.Revert{revert})
	if err != nil || len(r.Volumes) == 0 || !w.reachesVolumes(r) || w.snap.CheckSnapshotRestore(r) != nil {
		return nil
	}
	return &state.RegisterJob{Job: specOf(revert.Target), Restore: r, Time: w.now}
}

func poolEvents() []event {
	return []event{
		{
			name: "fill-pool", applies: func(w *world) bool { return w.pool && !w.poolFull },
			act: func(w *world) { w.poolFull = true },
		},
		{
			name: "revert-data", applies: func(w *world) bool { return w.dataRevert() != nil },
			act: func(w *world) {
				w.askedAt = w.snap.Index() + 1
				w.decide(*w.dataRevert())

				// A revert to a version with a count of 0 does not ask for its release to run.
				if w.wanted(mainGroup) > 0 {
					w.retired = nil
				}
			},
		},
	}
}

// dataNode returns the node that has the volume of the first slot.
func (w *world) dataNode() string {
	for v := range w.snap.PoolVolumes() {
		if slotOf(v.Key()) == 0 {
			return v.NodeID
		}
	}
	return directoryNode
}
