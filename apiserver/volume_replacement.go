package apiserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// beforeImport and the time name the snapshot with the contents that an import has replaced.
const beforeImport = "before-import"

// noteTimeout limits recording a replacement, which continues if the client has left.
const noteTimeout = 30 * time.Second

// unitToRestore returns the keys of the volumes that wait if v is restored from a snapshot, including v. It returns
// nothing if v is alone. snapshot is "" for an import.
func unitToRestore(snap *state.Snapshot, v *state.Volume, snapshot string) []string {
	undoesImport := strings.HasPrefix(snapshot, beforeImport+"-") && snap.VolumeOwner(v.Key()).Pending.IsZero()
	if snapshot == "" || undoesImport {
		return nil
	}

	// Only the restore of a backup replaces the volumes without snapshots.
	unit := slices.DeleteFunc(writtenWith(snap, v), func(key string) bool {
		other := snap.Volume(key)
		hasSnapshots := other != nil && other.Pool != nil
		return !hasSnapshots && !state.IsUndoNameForBackup(snapshot)
	})
	if len(unit) < 2 {
		return nil
	}
	return unit
}

// writtenWith returns the keys of the volumes in a pool volume's unit that have snapshots or backups.
func writtenWith(snap *state.Snapshot, v *state.Volume) []string {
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
	return unit
}

// restoreWarning returns VolumeReplaced.Warning for the state after the restore of a snapshot.
func restoreWarning(snap *state.Snapshot, v *state.Volume, snapshot string) string {
	var lines []string
	unit := unitToRestore(snap, v, snapshot)
	for _, key := range writtenWith(snap, v) {
		matches := slices.Contains(unit, key)
		switch o := snap.VolumeOwner(key); {
		case o.Namespaces()[0] != v.Namespace:
		case !o.Pending.IsZero():
			lines = append(lines, fmt.Sprintf("volume %s may not match the others of its allocation, so its jobs "+
				"wait for `%s`", o.Name, o.PendingCommand()))
		case key != v.Key() && !matches:
			lines = append(lines, fmt.Sprintf("volume %s of the same allocation keeps its contents", o.Name))
		}
	}
	return strings.Join(lines, "\n")
}

// replacementPlan has the values of VolumeOwner.Pending, by key, around the replacement of one volume's contents.
type replacementPlan struct {
	before, during, after map[string]state.PendingRestore
	keepAs                string // the name that the unit's volumes share for their replaced contents, if any
}

// planReplacement makes the volumes of a unit wait for the snapshot that v is restored from. lacks
// reports whether another one is known not to have a matching snapshot.
func planReplacement(snap *state.Snapshot, unit []string, v *state.Volume, snapshot string, now int64,
	lacks func(key string) bool) replacementPlan {
	own := v.Key()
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
			next.KeepAs = state.UndoNameForSnapshot(snap.Date(now), snap.Index())
		}

		if snap.Volume(key) == nil { // other nodes have their own data of a named volume
			next.Origin = v.NodeID
		}

		if key != own && lacks(key) {
			next.Snapshot, next.Unmatched = "", true
			// A cancel can come too late.
			neverReplaced := old.KeepAs == snapshot && !state.IsUndoNameForBackup(snapshot)
			if neverReplaced {
				plan.after[key] = state.PendingRestore{}
			}
		}
		plan.before[key], plan.during[key] = old, next
	}
	return plan
}

// check returns an error if a volume cannot wait for the restore of v.
func (p replacementPlan) check(snap *state.Snapshot, v *state.Volume) error {
	for _, key := range slices.Sorted(maps.Keys(p.during)) {
		o := snap.VolumeOwner(key)
		if len(snap.VolumeUsersOn(key, v.NodeID)) > 0 || snap.AwaitsRestore(key) || snap.RestoreOf(key) != nil {
			status := wording.InlineCommand("volume status", v.Namespace, o.Name)
			return api.NewError(api.CodeConflict, "stop its jobs; see "+status,
				"volume %s must be restored together with %s, but is in use", o.Name, v.Name)
		}
		if !o.Pending.IsZero() && o.Pending.Origin != p.during[key].Origin {
			return api.NewError(api.CodeConflict, "first run `"+o.PendingCommand()+"`",
				"volume %s must be restored together with %s, but has another incomplete restore", o.Name, v.Name)
		}
	}
	return nil
}

// snapshotsMatch reports whether the snapshots of two volumes belong together. Volumes that had no common job may have
// got the same name at different times, or from a script that took one after the other.
func snapshotsMatch(a, b api.VolumeSnapshot) bool {
	inTurn := time.Duration(a.Time-b.Time).Abs() < time.Minute
	return a.Name == b.Name && (inTurn || state.IsCompleteUndoName(a.Name))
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

// lockUnit plans the replacement of one volume's contents, and delays those of the rest of its unit until unlock is
// called. Concurrent restores of different snapshots would each release their own volume. unlock is never nil.
func (c *call) lockUnit(v *state.Volume, from api.VolumeSnapshot) (plan replacementPlan, unlock func(), err error) {
	unit, unlock := unitToRestore(c.s.b.State.Snapshot(), v, from.Name), func() {}
	if len(unit) > 0 {
		if unlock, err = c.s.snapshotRestores.LockContext(c.ctx, v.Namespace+"/"+v.NodeID); err != nil {
			return plan, func() {}, err
		}
	}

	snap := c.s.b.State.Snapshot()
	lacks := func(key string) bool { return c.lacksSnapshot(snap, key, from) }
	plan = planReplacement(snap, unit, v, from.Name, c.s.b.Now(), lacks)
	plan.keepAs = cmp.Or(plan.during[v.Key()].KeepAs, snap.VolumeOwner(v.Key()).Pending.KeepAs)
	return plan, unlock, plan.check(snap, v)
}

// recordImport calls replace with VolumeDataRequest.KeepAs. It keeps jobs off a pool volume's unit until all of it is
// replaced, and failovers off the replicas that have the former contents.
func (c *call) recordImport(v *state.Volume, replace func(keepAs string) error) error {
	if v.Pool == nil {
		return replace(beforeImport)
	}

	plan, unlock, err := c.lockUnit(v, api.VolumeSnapshot{})
	defer unlock()
	if err != nil {
		return err
	}
	if err := c.noteReplacement(plan.during, ""); err != nil {
		return err
	}

	err = replace(cmp.Or(plan.keepAs, beforeImport))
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
