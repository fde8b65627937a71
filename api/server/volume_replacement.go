package server

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/backup/undoname"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

// beforeImport and the time name the snapshot with the contents that an import has replaced.
const beforeImport = "before-import"

// noteTimeout limits recording a replacement, which continues if the client has left.
const noteTimeout = 30 * time.Second

// unitToRestore returns the keys of the volumes that have to be restored from a snapshot if v is, including v. It
// returns nothing if v is alone. snapshot is "" for an import.
func unitToRestore(snap *state.Snapshot, v *state.Volume, snapshot string) []string {
	if snapshot == "" {
		return nil
	}

	include := func(key string) bool {
		other := snap.Volume(key)
		if other == nil {
			return snap.BacksUp(key) && slices.Contains(snap.VolumeOwner(key).Nodes, v.NodeID)
		}

		alongside := !other.Deleted && other.NodeID == v.NodeID
		return alongside && (other.Pool != nil || snap.BacksUp(key))
	}
	unit := snap.VolumeUnits(v.NodeID, include)[v.Key()]
	if unit == nil { // its job has been purged
		for _, other := range snap.PoolUnit(v) {
			if include(other.Key()) {
				unit = append(unit, other.Key())
			}
		}
	}

	if len(unit) < 2 {
		return nil
	}
	return unit
}

// replacementPlan has the values of VolumeOwner.Pending, by key, around the replacement of one volume's contents.
type replacementPlan struct {
	before, during, after map[string]state.PendingRestore
}

// planReplacement makes the volumes of a unit wait for the snapshot that the one with key own is restored from. lacks
// reports whether another one is known not to have a matching snapshot.
func planReplacement(snap *state.Snapshot, unit []string, own, snapshot string, now int64,
	lacks func(key string) bool) replacementPlan {
	type byKey = map[string]state.PendingRestore
	plan := replacementPlan{before: byKey{}, during: byKey{}, after: byKey{own: {}}}
	if snap.VolumeOwner(own).Pending.Snapshot == snapshot { // it is catching up with the others
		return plan
	}

	for _, key := range unit {
		if snap.VolumeOwner(key).Namespaces()[0] != snap.VolumeOwner(own).Namespaces()[0] {
			plan.after[own] = state.PendingRestore{Unmatched: true} // the caller may not block that volume
			continue
		}

		old := snap.VolumeOwner(key).Pending
		next := state.PendingRestore{Snapshot: snapshot, KeepAs: old.KeepAs}
		if old.IsZero() {
			next.KeepAs = undoname.ForSnapshot(snap.Date(now), snap.Index())
		}

		if key != own && lacks(key) {
			next.Snapshot, next.Unmatched = "", true
			neverReplaced := old.KeepAs == snapshot && !undoname.IsForBackup(snapshot) // a cancel can come too late
			if neverReplaced {
				plan.after[key] = state.PendingRestore{}
			}
		}
		plan.before[key], plan.during[key] = old, next
	}
	return plan
}

// snapshotsMatch reports whether the snapshots of two volumes belong together. Volumes that had no common job may have
// got the same name at different times, or from a script that took one after the other.
func snapshotsMatch(a, b api.VolumeSnapshot) bool {
	inTurn := time.Duration(a.Time-b.Time).Abs() < time.Minute
	return a.Name == b.Name && (inTurn || undoname.IsComplete(a.Name))
}

// lacksSnapshot reports whether a volume is known to have no snapshot that matches one of another volume.
func (c *call) lacksSnapshot(snap *state.Snapshot, key string, other api.VolumeSnapshot) bool {
	v := snap.Volume(key)
	if v == nil || v.Pool == nil {
		return true
	}

	all := c.snapshotsOf(snap, v)
	matches := func(s api.VolumeSnapshot) bool { return snapshotsMatch(s, other) }
	onPrimary := func(s api.VolumeSnapshot) bool { return slices.Contains(s.NodeIDs, v.NodeID) }
	listed := len(all.Warnings) == 0 || slices.ContainsFunc(all.Snapshots, onPrimary)
	return listed && !slices.ContainsFunc(all.Snapshots, matches)
}

// recordReplacement calls replace with VolumeDataRequest.KeepAs. It keeps jobs off a pool volume's unit until all of it
// is restored, and failovers off the replicas that have the former contents. from is zero for an import.
func (c *call) recordReplacement(snap *state.Snapshot, v *state.Volume, from api.VolumeSnapshot,
	replace func(keepAs string) error) error {
	keepAs := undoname.Prefix
	if from.Name == "" {
		keepAs = beforeImport
	}
	if v.Pool == nil || snap.Level() < feature.BackupContents {
		return replace(keepAs)
	}

	unit := unitToRestore(snap, v, from.Name)
	if len(unit) > 0 { // concurrent restores of different snapshots would each release their own volume
		unlock, err := c.s.snapshotRestores.LockContext(c.ctx, v.Namespace+"/"+v.NodeID)
		if err != nil {
			return err
		}
		defer unlock()
		snap = c.s.b.State.Snapshot()
	}

	lacks := func(key string) bool { return c.lacksSnapshot(snap, key, from) }
	plan := planReplacement(snap, unit, v.Key(), from.Name, c.s.b.Now(), lacks)
	for _, key := range slices.Sorted(maps.Keys(plan.during)) {
		if len(snap.VolumeUsersOn(key, v.NodeID)) > 0 || snap.AwaitsRestore(key) {
			name := snap.VolumeOwner(key).Name
			return api.NewError(api.CodeConflict, "stop its jobs; see "+c.command("volume status", name),
				"volume %s must be restored together with %s, but is in use", name, v.Name)
		}
	}
	if err := c.noteReplacement(plan.during, ""); err != nil {
		return err
	}

	err := replace(cmp.Or(plan.during[v.Key()].KeepAs, snap.VolumeOwner(v.Key()).Pending.KeepAs, keepAs))
	switch {
	case leavesUnchanged(err):
		return errs.First(err, c.noteReplacement(plan.before, ""))
	case err != nil:
		return errs.First(err, c.noteReplacement(nil, v.Key()))
	}

	if err := c.noteReplacement(plan.after, v.Key()); err != nil {
		return api.NewError(api.CodeConflict, "repeat the command",
			"the contents of volume %s were replaced, but the cluster has not recorded that: %s", v.Name, err)
	}
	return nil
}

// leavesUnchanged reports whether an error is a refusal, as opposed to the loss of the node's response.
func leavesUnchanged(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	if !ok {
		return false
	}

	switch e.Code {
	case api.CodeInvalid, api.CodeNotFound, api.CodeConflict, api.CodeTooLarge, api.CodeBusy, api.CodeForbidden:
		return true
	}
	return false
}

func (c *call) noteReplacement(pending map[string]state.PendingRestore, replaced string) error {
	if len(pending) == 0 && replaced == "" {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), noteTimeout)
	defer cancel()
	cmd := state.NoteReplacement{Pending: pending, Replaced: replaced, Time: c.s.b.Now()}
	result, _, err := c.s.b.Writer.Propose(ctx, cmd)
	rejected, _ := result.(error)
	return errs.First(err, rejected)
}
