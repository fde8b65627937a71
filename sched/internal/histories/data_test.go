package histories

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// The fourth property, for a job with a pool volume, update.snapshot and revert_data:
//
//   - A new image starts only once a snapshot has all the data.
//   - An automatic restore removes no write that was acknowledged.
//   - A revert with data returns to data that its version wrote last, and records a snapshot of what it replaces.

const poolVolume = "data"

// disk is the simulated contents of the pool volume.
type disk struct {
	writes    []write
	snapshots []diskSnapshot
	images    []string // those that have ever run
	poolFull  bool     // no snapshot can be taken for an update
}

// write is a migration at the start of an allocation, or else a write that a ready allocation has acknowledged.
type write struct {
	image        string
	index        uint64
	acknowledged bool
}

type diskSnapshot struct {
	id     string
	writes []write
}

func (w *world) takeSnapshot() (id string) {
	id = fmt.Sprint("s", w.snap.Index())
	w.snapshots = append(slices.Clip(w.snapshots), diskSnapshot{id, w.writes})
	return id
}

// recordWrites lets the allocations write that have started, or have been ready, since an earlier state. A ready
// allocation writes until it exits.
func (w *world) recordWrites(before *state.Snapshot) {
	for _, a := range w.allocs() {
		old, image := before.Alloc(a.ID), w.programOf(a).image
		switch {
		case old == nil || old.ClientStatus == a.ClientStatus || old.TerminalClient():
		case a.ClientStatus == state.ClientRunning:
			w.checkProtected(image)
			w.writes = append(slices.Clip(w.writes), write{image, w.snap.Index(), false})
		case old.ClientStatus == state.ClientRunning && checkStatus(groupOf(before, old), old) == state.CheckPassing:
			w.writes = append(slices.Clip(w.writes), write{image, w.snap.Index(), true})
		}
	}
}

// checkProtected checks that the job records a snapshot with all the data when an image starts for the first time.
func (w *world) checkProtected(image string) {
	if slices.Contains(w.images, image) {
		return
	}
	w.images = append(slices.Clip(w.images), image)

	isComplete := func(s diskSnapshot) bool { return slices.Equal(s.writes, w.writes) && w.isRecorded(s.id) }
	if len(w.writes) > 0 && !slices.ContainsFunc(w.snapshots, isComplete) {
		w.violate("data/unprotected", "%s starts, although no snapshot has all writes", image)
	}
}

func (w *world) isRecorded(id string) bool {
	for d := range w.snap.Deployments(w.app()) {
		if slices.ContainsFunc(d.Rollout.Snapshots, func(u state.UpdateSnapshot) bool { return u.ID == id }) {
			return true
		}
	}
	return false
}

// stepPool does one step of the work that the leader and the volume's node do together.
func (w *world) stepPool() {
	v := w.snap.Volume(poolVolume)
	if v == nil {
		return
	}

	if m := v.Pool.Primary(); !m.Status.Ready && isUp(w.snap, v.NodeID) {
		status := state.PoolStatus{Epoch: m.Epoch, Generation: v.Pool.Generation, Ready: true}
		reports := []state.PoolReport{{Key: poolVolume, ID: v.Pool.ID, Status: status}}
		w.must(state.ReportPoolVolumes{Term: 1, NodeID: v.NodeID, Reports: reports, Time: w.now})
	} else if r := w.snap.RestoreOf(poolVolume); r != nil {
		w.stepRestore(v, r)
	} else if due := w.snap.DueSnapshots(w.app()); len(due) > 0 {
		w.stepSnapshot(v, due[0])
	}
}

func (w *world) stepSnapshot(v *state.Volume, u state.UpdateSnapshot) {
	cmd := state.RecordSnapshots{
		Term: 1, Namespace: namespace, JobID: subject, JobVersion: w.app().Version, Volume: poolVolume, Time: w.now,
	}

	if w.poolFull || !isUp(w.snap, v.NodeID) {
		cmd.Error = "the node cannot take it"
	} else {
		cmd.Taken = []state.UpdateSnapshot{{
			Volume: poolVolume, Name: u.Name, ID: w.takeSnapshot(), Time: w.now, PoolID: v.Pool.ID,
			Generation: v.Pool.Generation, AfterStop: len(w.snap.PrimaryWriters(v)) == 0,
		}}
	}
	if cmd.Error == "" || u.Error == "" {
		w.must(cmd)
	}
}

func (w *world) stepRestore(v *state.Volume, r *state.SnapshotRestore) {
	next := state.AdvanceSnapshotRestore{Term: 1, CreateIndex: r.CreateIndex, ModifyIndex: r.ModifyIndex, Time: w.now}
	stopping := w.snap.StoppedByRestore(r)
	switch {
	case !isUp(w.snap, v.NodeID):
		return
	case r.Phase == state.RestorePreparing:
		next.Phase = state.RestoreStopping
	case slices.ContainsFunc(stopping, (*state.Alloc).IsToRun):
		next.Phase = r.Phase
	case len(stopping) > 0:
		return
	case r.Phase == state.RestoreStopping:
		next.Phase = state.RestoreReplacing
	case r.Volumes[0].RestoredIn == 0:
		next.Phase, next.Volumes = r.Phase, slices.Clone(r.Volumes)
		next.Volumes[0].RestoredIn, next.Volumes[0].KeptID = v.Pool.Generation, w.takeSnapshot()
		w.replaceData(r)
	default:
		next.Phase = state.RestoreDone
	}

	w.must(next)
	if next.Phase == state.RestoreDone && !w.isRecorded(r.Volumes[0].KeptID) {
		w.violate("data/replaced", "the job does not record the snapshot of the replaced data")
	}
}

func (w *world) replaceData(r *state.SnapshotRestore) {
	i := slices.IndexFunc(w.snapshots, func(s diskSnapshot) bool { return s.id == r.Volumes[0].ID })
	restored := w.snapshots[i].writes

	isLost := func(x write) bool { return x.acknowledged && !slices.Contains(restored, x) }
	if r.Automatic && slices.ContainsFunc(w.writes, isLost) {
		w.violate("data/acknowledged", "an automatic restore removes a write that was acknowledged")
	}
	if image := programOf(w.app().Group(mainGroup)).image; restored[len(restored)-1].image != image {
		w.violate("data/version", "%s gets the data of %s", image, restored[len(restored)-1].image)
	}
	w.writes = restored
}

// dataRevert returns the command of `drover job revert --data`, or nil if that is refused.
func (w *world) dataRevert() *state.RegisterJob {
	if !w.pool || w.isRestoring() || !isUp(w.snap, volumeNode) {
		return nil
	}

	revert, err := snaprestore.Default(w.snap, w.app())
	if err != nil {
		return nil
	}
	r, err := snaprestore.Plan(w.snap, []snaprestore.Revert{revert})
	if err != nil || len(r.Volumes) == 0 {
		return nil
	}
	return &state.RegisterJob{Job: specOf(revert.Target), Restore: r, Time: w.now}
}

func (w *world) isRestoring() bool { return w.snap.RestoreOf(poolVolume) != nil }

func dataEvents() []event {
	return []event{
		{
			name: "fill-pool", applies: func(w *world) bool { return w.pool && !w.poolFull },
			act: func(w *world) { w.poolFull = true },
		},
		{
			name: "revert-data", applies: func(w *world) bool { return w.dataRevert() != nil },
			act: func(w *world) { w.decide(*w.dataRevert()) },
		},
	}
}

// writeData writes what decides about the next snapshot or restore.
func (k *keyWriter) writeData() {
	w := k.w
	r := w.app().Rollout
	fmt.Fprintln(k, w.poolFull, r.Groups[mainGroup].WasReady, r.Undone, len(w.images) > 1)
	for _, u := range r.Snapshots {
		fmt.Fprintln(k, u.Taken(), u.AfterStop, u.Used, u.Optional, u.Error)
	}

	if restore := w.snap.RestoreOf(poolVolume); restore != nil {
		fmt.Fprintln(k, restore.Phase, restore.Automatic)
	} else if revert := w.dataRevert(); revert != nil {
		k.writeJob(revert.Job)
	}
}
