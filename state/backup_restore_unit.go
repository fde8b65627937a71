package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

// PendingRestore is what a volume has to be restored from to match the other volumes of its allocation. No job may use
// it until then. From level 6 on.
type PendingRestore struct {
	Backup   string `json:",omitempty"` // either this or Snapshot is set
	Snapshot string `json:",omitempty"`
	// For a named volume, Origin is VolumeRestore.Origin and SavedOn is BackupVolume.NodeID.
	Origin  string `json:",omitempty"`
	SavedOn string `json:",omitempty"`
	// Unmatched replaces the fields above if no backup or snapshot is known to have matching data.
	Unmatched bool `json:",omitempty"`
	// KeepAs names the snapshot that will keep the current contents of a pool volume. The volumes of a unit get the
	// same name only for contents that match. If it is "", the node chooses one.
	KeepAs string `json:",omitempty"`
	// Repeat is set if a SnapshotRestore was canceled halfway. It is the command that starts it again. From level 7 on.
	Repeat string `json:",omitempty"`
}

// IsZero reports whether no restore is pending.
func (p PendingRestore) IsZero() bool { return p == PendingRestore{} }

// pendingOn reports whether a PendingRestore applies to a node. One with its own data of a named volume need not wait.
func (o *VolumeOwner) pendingOn(nodeID string) bool {
	unaffected := o.Pending.Origin != "" && o.Pending.Origin != nodeID && slices.Contains(o.Nodes, nodeID)
	return !o.Pending.IsZero() && !unaffected
}

// PendingCommand returns the command that carries out the volume's PendingRestore.
func (o *VolumeOwner) PendingCommand() string {
	p := o.Pending
	if p.Unmatched {
		return wording.Command("volume allow-empty", o.Namespace, o.Name)
	}
	if p.Backup != "" {
		return restoreCommand(o.Namespace, o.Name, p.Backup, p.SavedOn)
	}
	return cmp.Or(p.Repeat, wording.Command("volume restore", o.Namespace, o.Name, p.Snapshot))
}

// pendingTrouble explains VolumeOwner.Pending and SnapshotRestore.Blocks, or returns nil.
func (s *Snapshot) pendingTrouble(key, nodeID string) *VolumeTrouble {
	o := s.VolumeOwner(key)
	if s.RestoreOf(key).Blocks() {
		return &VolumeTrouble{fmt.Sprintf("volume %q is being restored from a snapshot", o.Name), "wait for that"}
	}
	if !o.pendingOn(nodeID) {
		return nil
	}
	if o.Pending.Repeat != "" {
		return &VolumeTrouble{fmt.Sprintf("the restore of volume %q was canceled halfway", o.Name),
			"repeat it: " + o.Pending.Repeat}
	}
	if o.Pending.Unmatched {
		return &VolumeTrouble{fmt.Sprintf("volume %q is from another time than the others of its allocation", o.Name),
			"check its contents, and keep them: " + o.PendingCommand()}
	}
	return &VolumeTrouble{fmt.Sprintf("volume %q has not been restored with the others of its allocation", o.Name),
		"run `" + o.PendingCommand() + "` or, if its current contents match theirs, keep them: " +
			wording.Command("volume allow-empty", o.Namespace, o.Name)}
}

func (t *tx) setPending(key string, p PendingRestore) {
	if o := *t.next.VolumeOwner(key); o.Pending != p {
		o.Pending = p
		t.putOwner(&o)
		t.changes.dirty = true
	}
}

// StartRestores starts the restores of an allocation's volumes, or none of them. Each volume has a PendingRestore until
// its own is complete, because a node may replace a volume just as its restore is canceled.
type StartRestores struct {
	RequestID string
	Restores  []StartRestore
	Time      int64
}

func (c StartRestores) info() commandInfo {
	info := commandInfo{kind: "StartRestores", level: feature.BackupContents, at: c.Time, request: c.RequestID}
	if len(c.Restores) > 0 {
		info.object = c.Restores[0].info().object
	}
	return info
}

func (c StartRestores) validate() (err error) {
	for _, start := range c.Restores {
		err = errs.First(err, start.validate())
	}
	return err
}

func (c StartRestores) apply(t *tx) (any, error) {
	for i, start := range c.Restores {
		r, err := start.add(t, t.next.VolumeKey(start.Namespace, c.Restores[0].Name, true))
		if err != nil && i > 0 {
			err = fmt.Errorf("the volumes of an allocation are restored together: %w", err)
		}
		if err != nil {
			return nil, err
		}

		o := t.next.VolumeOwner(r.Key)
		pending := PendingRestore{Backup: r.Backup, Origin: r.Origin, KeepAs: o.Pending.KeepAs}
		if o.Pending.IsZero() && !t.next.RestoreNeedsNode(r) {
			pending.KeepAs = UndoNameForBackup(t.next.Date(t.now), t.index)
		}
		if r.Origin != "" {
			pending.SavedOn = r.From.NodeID
		}
		if o.pendingElsewhere(r) {
			return nil, volumeError("restore", r.Key)(fmt.Errorf("its restore on node %s is incomplete; first run "+
				"`%s`: %w", t.next.nodeName(o.Pending.Origin), o.PendingCommand(), ErrConflict))
		}
		t.setPending(r.Key, pending)
	}
	return Done{Index: t.index}, nil
}

// pendingElsewhere reports whether the PendingRestore of a named volume is for other data than that which r replaces.
func (o *VolumeOwner) pendingElsewhere(r *VolumeRestore) bool {
	p := o.Pending
	return p.Origin != "" && r.Origin != "" && p.Origin != r.Origin && p.SavedOn != r.From.NodeID
}

// RestoredWith returns the other restores that the same StartRestores has started.
func (s *Snapshot) RestoredWith(r *VolumeRestore) []*VolumeRestore {
	if !r.Requested {
		return nil
	}
	return slices.DeleteFunc(s.VolumeRestores(), func(other *VolumeRestore) bool {
		return !other.Requested || other.CreateIndex != r.CreateIndex || other.Key == r.Key
	})
}

// CoversRequest reports whether the restore of a unit makes a request for r's volume and backup redundant: it is
// running, or it has just been completed for another volume and no job has changed since. A script that restores each
// volume in turn thus restores them once.
func (s *Snapshot) CoversRequest(r *VolumeRestore, now int64) bool {
	const within = 10 * time.Minute
	var running bool
	var ended int64
	for _, member := range append(s.RestoredWith(r), r) {
		intact := member.Complete && s.VolumeExists(member.Key)
		if member.For == "" || member.Ended != 0 && !intact {
			return false
		}
		running, ended = running || member.Ended == 0, max(ended, member.Ended)
	}

	recent := time.Duration(now-ended) < within && max(jobRows(s).modifyIndex, s.restoredAt) < r.CreateIndex
	return running || recent && r.For != r.Key
}

// NoteReplacement follows an import. Below level 7 it also precedes and follows the restore of a snapshot.
type NoteReplacement struct {
	Pending  map[string]PendingRestore `json:",omitempty"` // the new values of VolumeOwner.Pending, by key
	Replaced string                    `json:",omitempty"` // key of the volume whose replicas have former contents
	Time     int64
}

func (c NoteReplacement) info() commandInfo {
	return commandInfo{kind: "NoteReplacement", level: feature.BackupContents, at: c.Time}
}

func (c NoteReplacement) apply(t *tx) (any, error) {
	t.noteReplacement(c.Pending, c.Replaced)
	return Done{Index: t.index}, nil
}

func (t *tx) noteReplacement(pending map[string]PendingRestore, replaced string) {
	for _, key := range sortedKeys(pending) {
		v := t.next.Volume(key)
		deleted := !t.next.VolumeExists(key) || v != nil && v.Deleted
		if !deleted && !t.next.restoreRequested(key) {
			t.setPending(key, pending[key])
		}
	}

	if old := tableOf[VolumeRestore](t.next).get(rowKey(replaced, "")); old != nil && old.For != "" {
		r := *old
		r.For = ""
		t.putRestore(&r)
	}
	t.outdateCopies(replaced)
}

func (t *tx) outdateCopies(key string) {
	if old := t.next.Volume(key); old != nil && old.Pool != nil {
		v := editPool(old)
		poolvolume.OutdateCopies(v.Pool, t.poolStep())
		t.putVolume(v)
	}
}

// unitSource is the data that a cluster restore would give to one volume of a unit.
type unitSource struct {
	key, origin string
	from        BackupVolume
	fixed       bool // an earlier restore continues with this data
}

// backupOfUnit returns b, unless it has a volume's unit from different times and an earlier backup has it from one.
// whole is false if the result has the unit from different times.
func (s *Snapshot) backupOfUnit(b *Backup, key, origin string) (_ *Backup, whole bool) {
	if !b.Partial() {
		return b, true
	}

	unit := s.unitSources(b, key, origin)
	own := unitSource{key: key, origin: origin, from: s.newestSaved(b, key, origin)}
	if earlier := s.consistentBefore(b, append(unit, own)); earlier != nil {
		return earlier, true
	}
	if s.savedTogether(unit) {
		return b, true
	}

	for _, earlier := range slices.Backward(s.OwnBackups()) {
		lacks := func(u unitSource) bool {
			old := s.newestSaved(earlier, u.key, u.origin)
			differs := u.fixed && old.Snapshot != u.from.Snapshot
			return old.Snapshot == "" || old.Error != "" || differs
		}
		if earlier.ID < b.ID && !slices.ContainsFunc(unit, lacks) {
			return earlier, true
		}
	}
	return b, false
}

// consistentBefore returns the newest backup before b that has saved a unit consistently. It returns nil if there is
// none, or if no source is known to be inconsistent.
func (s *Snapshot) consistentBefore(b *Backup, unit []unitSource) *Backup {
	if !slices.ContainsFunc(unit, func(u unitSource) bool { return u.from.Inconsistent != "" }) {
		return nil
	}

	for _, earlier := range slices.Backward(s.OwnBackups()) {
		lacks := func(u unitSource) bool {
			old := s.newestSaved(earlier, u.key, u.origin)
			differs := u.fixed && old.Snapshot != u.from.Snapshot
			return !old.Consistent() || old.Error != "" || differs
		}
		if earlier.ID < b.ID && !slices.ContainsFunc(unit, lacks) {
			return earlier
		}
	}
	return nil
}

// savedTogether reports whether one backup has saved all the data.
func (s *Snapshot) savedTogether(unit []unitSource) bool {
	if !slices.ContainsFunc(unit, func(u unitSource) bool { return !u.from.SavedWith(unit[0].from) }) {
		return true
	}

	return slices.ContainsFunc(s.Backups(), func(b *Backup) bool {
		return !slices.ContainsFunc(unit, func(u unitSource) bool {
			saved := func(v BackupVolume) bool { return v.Error == "" && v.Snapshot == u.from.Snapshot }
			return !slices.ContainsFunc(b.Volumes, saved)
		})
	})
}

// unitSources returns the sources of a volume's unit in b, without the volumes that have no data.
func (s *Snapshot) unitSources(b *Backup, key, nodeID string) (unit []unitSource) {
	own := s.newestSaved(b, key, nodeID)
	if v := s.Volume(key); v != nil {
		nodeID = v.NodeID
	}

	units := s.VolumeUnits(nodeID, s.BacksUp)
	keys := units[key]
	if keys == nil && own.Unit != "" { // its job has been purged
		for _, v := range b.Volumes {
			if v.Unit == own.Unit && v.NodeID == own.NodeID && units[v.Key] == nil {
				keys = append(keys, v.Key)
			}
		}
	}

	for _, key := range keys {
		u := unitSource{key: key}
		if s.Volume(key) == nil {
			u.origin = nodeID
		}

		u.from = s.newestSaved(b, key, u.origin)
		if r := s.unfinishedRestore(key, u.origin); r != nil {
			u.from, u.fixed = r.From, true
			u.from.Error = "it was being restored"
		}
		if u.from.Snapshot != "" {
			unit = append(unit, u)
		}
	}
	return unit
}

// joinsSurvivor reports whether a restore on standby would put the data of a backup alongside the newer data of a
// volume of its unit, such as a surviving replica.
func (s *Snapshot) joinsSurvivor(r *VolumeRestore, nodeID string) bool {
	return slices.ContainsFunc(s.VolumeUnits(nodeID, s.BacksUp)[r.Key], func(key string) bool {
		v := s.Volume(key)
		if v == nil || v.Deleted || v.neverCreated() {
			return false
		}

		other := tableOf[VolumeRestore](s).get(rowKey(key, ""))
		return other == nil || other.Standby && other.Ended == 0 && !s.RestoreNeedsNode(other)
	})
}
