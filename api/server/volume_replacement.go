package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

// The snapshots with the replaced contents of a volume have these prefixes, followed by the time.
const beforeRestore, beforeImport = "before-restore", "before-import"

// noteTimeout limits recording a replacement, which continues if the client has left.
const noteTimeout = 30 * time.Second

// unitToRestore returns the keys of the volumes that have to be restored from a snapshot if v is, including v. It
// returns nothing if v is alone, or is catching up with the others. snapshot is "" for an import.
func unitToRestore(snap *state.Snapshot, v *state.Volume, snapshot string) []string {
	pending := snap.VolumeOwner(v.Key()).Pending.Snapshot
	bothUndo := undoSameRestore(snap, v.Key(), snapshot, pending)
	if snapshot == "" || snapshot == pending || bothUndo || strings.HasPrefix(snapshot, beforeImport+"-") {
		return nil
	}

	include := func(key string) bool {
		other := snap.Volume(key)
		return other != nil && other.Pool != nil && !other.Deleted && other.Namespace == v.Namespace &&
			other.NodeID == v.NodeID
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

// undoSameRestore reports whether a snapshot of a volume and one of another volume may have what one restore replaced.
// The state knows these names only for the latest restore from a backup.
func undoSameRestore(snap *state.Snapshot, key, own, other string) bool {
	kept := func(r *state.VolumeRestore) bool { return r.Previous == other }
	for _, r := range snap.VolumeRestores() {
		if r.Key != key {
			continue
		}
		if unit := snap.RestoredWith(r); len(unit) > 0 && slices.ContainsFunc(unit, kept) != (r.Previous == own) {
			return false
		}
	}
	return strings.HasPrefix(own, beforeRestore+"-") && strings.HasPrefix(other, beforeRestore+"-")
}

// recordReplacement calls replace. It keeps jobs off a pool volume's unit until all of it is restored, and failovers
// off the replicas that have the former contents.
func (c *call) recordReplacement(snap *state.Snapshot, v *state.Volume, snapshot string, replace func() error) error {
	if v.Pool == nil || snap.Level() < feature.BackupContents {
		return replace()
	}

	before, during := map[string]state.PendingRestore{}, map[string]state.PendingRestore{}
	for _, key := range unitToRestore(snap, v, snapshot) {
		if len(snap.VolumeUsersOn(key, v.NodeID)) > 0 || snap.AwaitsRestore(key) {
			name := snap.VolumeOwner(key).Name
			return api.NewError(api.CodeConflict, "stop its jobs; see "+c.command("volume status", name),
				"volume %s must be restored together with %s, but is in use", name, v.Name)
		}
		before[key], during[key] = snap.VolumeOwner(key).Pending, state.PendingRestore{Snapshot: snapshot}
	}
	if err := c.noteReplacement(during, ""); err != nil {
		return err
	}

	err := replace()
	switch {
	case leavesUnchanged(err):
		return errs.First(err, c.noteReplacement(before, ""))
	case err != nil:
		return errs.First(err, c.noteReplacement(nil, v.Key()))
	}

	if err := c.noteReplacement(map[string]state.PendingRestore{v.Key(): {}}, v.Key()); err != nil {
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
