package apiserver

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// restorePatience is how long a request waits for a restore that keeps failing.
const restorePatience = 30 * time.Second

// checkRestore returns the jobs that a restore would stop, or why the caller or the nodes cannot carry it out.
func (c *call) checkRestore(snap *state.Snapshot, r *state.SnapshotRestore) (stops []state.JobKey, err error) {
	for _, v := range r.Volumes {
		if err := c.checkVolumeWrite(snap.VolumeOwner(v.Volume).Namespaces()...); err != nil {
			return nil, err
		}
	}

	stops = snaprestore.StoppedJobs(snap, r)
	for _, k := range stops {
		if !c.grant.Allows(api.CapSubmitJob, k.Namespace) {
			err := c.permissionDenied(api.CapSubmitJob, k.Namespace)
			c.audit(c.r.URL.Path, err)
			return nil, err
		}
	}
	if err := c.checkRestorable(snap, r); err != nil {
		return nil, err
	}

	for _, restored := range r.Volumes {
		v := snap.Volume(restored.Volume)
		if n := snap.Node(v.NodeID); !n.TakesWork() && len(snap.PrimaryUsers(v)) > 0 {
			return nil, api.NewError(api.CodeConflict,
				"see "+wording.InlineCommand("node status", "", n.Name)+", or stop the jobs first",
				"the jobs of volume %s could not start again, because node %s accepts no new allocations",
				v.Name, n.Name)
		}
	}
	return stops, nil
}

// checkRestorable has the primary nodes confirm that they can restore the volumes.
func (c *call) checkRestorable(snap *state.Snapshot, r *state.SnapshotRestore) error {
	if err := snap.CheckSnapshotRestore(r); err != nil {
		return err
	}

	var earlier []string
	for _, restored := range r.Volumes {
		v := snap.Volume(restored.Volume)
		if err := snaprestore.CheckPrimary(snap, v); err != nil {
			return api.NewError(api.CodeConflict, "see "+wording.InlineCommand("volume status", v.Namespace, v.Name),
				"%s", err)
		}

		on, err := c.volumeOn(snap, v.Key(), v, v.NodeID)
		if err != nil {
			return err
		}
		on.req.ShareMB, on.req.SharedBy = snapshotShare(snap, v.Namespace, v.NodeID)
		on.req.With, earlier = strings.Join(earlier, " "), append(earlier, v.Pool.ID)

		var name string
		if restored.FromNode == "" {
			name, on.req.SnapshotID = restored.Name, restored.ID
		}
		if _, err := on.do(c.ctx, api.VolumeCheckRestore, name); errors.Is(err, api.ErrNotFound) {
			return errMissingSnapshot(v, restored, on.node.Name)
		} else if refusal, ok := errors.AsType[*api.Error](err); ok {
			return api.NewError(refusal.Code, refusal.Next, "cannot restore volume %s: %s", v.Name, refusal.Message)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// errMissingSnapshot explains why the primary of a volume lacks a snapshot.
func errMissingSnapshot(v *state.Volume, s state.RestoredSnapshot, node string) error {
	list := "see " + wording.InlineCommand("volume snapshot list", v.Namespace, v.Name)
	if slices.Contains(v.Pool.Primary().Status.Reclaimed, s.ID) {
		return api.NewError(api.CodeConflict, "restore a backup, or another snapshot; "+list,
			"node %s has deleted snapshot %s of volume %s, because its storage pool was full", node, s.Name, v.Name)
	}
	return api.NewError(api.CodeConflict, list, "node %s does not have snapshot %s of volume %s: it was deleted, "+
		"reclaimed for lack of space, or not replicated before a failover", node, s.Name, v.Name)
}

func restoredSnapshot(v *state.Volume, s *api.VolumeSnapshot) state.RestoredSnapshot {
	restored := state.RestoredSnapshot{Volume: v.Key(), PoolID: v.Pool.ID, Name: s.Name, ID: s.ID, Time: s.Time}
	if !slices.Contains(s.NodeIDs, v.NodeID) {
		restored.FromNode = s.NodeIDs[0]
	}
	return restored
}

// restoreByLeader restores a snapshot. With stopJobs it includes the volumes that are written together with v.
// Otherwise v must be unused, and their jobs wait until each of them has been restored.
func (c *call) restoreByLeader(snap *state.Snapshot, v *state.Volume, s *api.VolumeSnapshot,
	stopJobs bool) (*api.VolumeReplaced, error) {
	r := &state.SnapshotRestore{Volumes: []state.RestoredSnapshot{restoredSnapshot(v, s)}}
	var notes []string
	var err error
	if stopJobs {
		notes, err = c.includeUnit(snap, r, v, s)
	} else if _, err = c.checkReplaceable(snap, v, ", or use --stop-jobs"); err == nil {
		plan, unlock, refusal := c.lockUnit(v, *s)
		defer unlock()
		if err = refusal; err == nil {
			maps.Copy(plan.during, plan.after)
			r.Pending, r.KeepAs = plan.during, plan.keepAs
			err = c.checkRestorable(snap, r)
		}
	}
	if err != nil {
		return nil, err
	}

	res, err := c.restoreAndWait(r)
	if err != nil {
		return nil, err
	}
	left := restoreWarning(c.s.b.State.Snapshot(), v, s.Name)
	res.Warning = strings.TrimSpace(strings.Join(append(notes, left), "\n"))
	return res, nil
}

// includeUnit adds the volumes that are written together with v to its restore, checks it, and describes them.
func (c *call) includeUnit(snap *state.Snapshot, r *state.SnapshotRestore, v *state.Volume,
	s *api.VolumeSnapshot) ([]string, error) {
	var others []string
	for _, key := range unitToRestore(snap, v, s.Name) {
		other, o := snap.Volume(key), snap.VolumeOwner(key)
		if key == v.Key() {
			continue
		}

		var all []api.VolumeSnapshot
		if other != nil && other.Pool != nil {
			all = c.snapshotsOf(snap, other).Snapshots
		}
		i := slices.IndexFunc(all, func(o api.VolumeSnapshot) bool { return snapshotsMatch(o, *s) })
		if i < 0 {
			return nil, api.NewError(api.CodeConflict, "stop the jobs, and restore the volumes one by one",
				"volume %s must be restored together with %s, but has no matching snapshot", o.Name, v.Name)
		}
		r.Volumes = append(r.Volumes, restoredSnapshot(other, &all[i]))
		others = append(others, fmt.Sprintf("volume %s of the same allocation was restored too", o.Name))
	}

	_, err := c.checkRestore(snap, r)
	return others, err
}

// restoreAndWait has the leader carry out a restore that reverts no job. It continues if the request ends.
func (c *call) restoreAndWait(r *state.SnapshotRestore) (*api.VolumeReplaced, error) {
	if _, err := c.commit(state.RestoreSnapshots{Restore: r, Time: c.s.b.Now()}); err != nil {
		return nil, err
	}

	for progressed := time.Now(); ; {
		snap := c.s.b.State.Snapshot()
		o := snap.VolumeOwner(r.Volumes[0].Volume)
		switch now := restoreAt(snap, c.index); {
		case now == nil:
			return nil, api.NewError(api.CodeUnavailable, "", "a later restore of volume %s has replaced this one",
				o.Name)
		case now.Phase == state.RestoreDone:
			return &api.VolumeReplaced{Previous: now.KeepAs}, nil
		case now.Phase == state.RestoreCanceled && now.Undecided:
			return nil, api.NewError(api.CodeUnavailable, "see `drover health`",
				"the restore was canceled while the contents were being replaced: %s", now.Problem)
		case now.Phase == state.RestoreCanceled:
			return nil, api.NewError(api.CodeConflict, "the volume has not changed", "the restore was canceled: %s",
				now.Problem)
		case now.Problem == "":
			progressed = time.Now()
		case time.Since(progressed) > restorePatience:
			return nil, api.NewError(api.CodeUnavailable, "the cluster keeps trying, unless you run `"+
				o.CancelRestoreCommand()+"`", "the restore has not finished: %s", now.Problem)
		}

		if err := pause.For(c.ctx, 50*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

func findRestore(snap *state.Snapshot, match func(*state.SnapshotRestore) bool) *state.SnapshotRestore {
	all := snap.SnapshotRestores()
	if i := slices.IndexFunc(all, match); i >= 0 {
		return all[i]
	}
	return nil
}

// restoreAt returns the restore that the entry at a Raft index has started, or nil.
func restoreAt(snap *state.Snapshot, index uint64) *state.SnapshotRestore {
	return findRestore(snap, func(r *state.SnapshotRestore) bool { return r.CreateIndex == index })
}

func restoreView(snap *state.Snapshot, r *state.SnapshotRestore) *api.SnapshotRestoreView {
	view := &api.SnapshotRestoreView{ID: r.CreateIndex, Phase: r.Phase, Problem: r.Problem, Previous: r.KeepAs,
		Undecided: r.Undecided, Repeat: r.Repeat}
	for _, v := range r.Volumes {
		o := snap.VolumeOwner(v.Volume)
		view.Volumes = append(view.Volumes, api.RestoredVolumeView{
			Namespace: o.Namespaces()[0], Name: o.Name, Snapshot: v.Name, Time: v.Time, Restored: v.RestoredIn != 0,
		})
	}
	return view
}

func readSnapshotRestore(c *call) (*api.SnapshotRestoreView, error) {
	snap := c.s.b.State.Snapshot()
	e, err := c.findVolume(snap)
	if err != nil {
		return nil, err
	}

	r := findRestore(snap, func(r *state.SnapshotRestore) bool { return r.Covers(e.owner.Key) })
	if r == nil {
		return nil, api.NewError(api.CodeNotFound, "", "no restore of volume %s from a snapshot is recorded", c.id())
	}
	view := restoreView(snap, r)
	view.Volumes = slices.DeleteFunc(view.Volumes, func(v api.RestoredVolumeView) bool {
		return v.Name != e.owner.Name && !c.canSee(v.Namespace)
	})
	return view, nil
}

func cancelSnapshotRestore(c *call) (*api.SnapshotRestoreView, error) {
	e, err := c.configurableVolume(c.s.b.State.Snapshot())
	if err != nil {
		return nil, err
	}

	cmd := state.CancelSnapshotRestore{RequestID: c.requestID, Key: e.owner.Key, Time: c.s.b.Now()}
	if _, err := c.commit(cmd); err != nil {
		return nil, err
	}
	return readSnapshotRestore(c)
}
