package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/suggest"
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
	// Unmatched replaces the other fields if no backup has matching data; see VolumeRestore.Unmatched.
	Unmatched bool `json:",omitempty"`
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
		return suggest.Command("volume allow-empty", o.Namespace, o.Name)
	}
	if p.Backup != "" {
		return restoreCommand(o.Namespace, o.Name, p.Backup, p.SavedOn)
	}

	if strings.HasPrefix(p.Snapshot, "before-restore-") { // each volume has its own time in that name
		p.Snapshot = "before-restore-TIME"
	}
	return suggest.Command("volume restore", o.Namespace, o.Name, p.Snapshot)
}

// pendingTrouble explains VolumeOwner.Pending, or returns nil.
func (s *Snapshot) pendingTrouble(key, nodeID string) *VolumeTrouble {
	o := s.VolumeOwner(key)
	if !o.pendingOn(nodeID) {
		return nil
	}
	if o.Pending.Unmatched {
		return &VolumeTrouble{fmt.Sprintf("volume %q is from another time than the others of its allocation", o.Name),
			"check its contents, and keep them: " + o.PendingCommand()}
	}
	return &VolumeTrouble{fmt.Sprintf("volume %q has not been restored with the others of its allocation", o.Name),
		"run `" + o.PendingCommand() + "` or, if its current contents match theirs, keep them: " +
			suggest.Command("volume allow-empty", o.Namespace, o.Name)}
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

		pending := PendingRestore{Backup: r.Backup, Origin: r.Origin}
		if r.Origin != "" {
			pending.SavedOn = r.From.NodeID
		}
		if o := t.next.VolumeOwner(r.Key); o.pendingElsewhere(r) {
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

// NoteReplacement precedes and follows the restore of a pool volume's snapshot, and follows an import.
type NoteReplacement struct {
	Pending  map[string]PendingRestore `json:",omitempty"` // the new values of VolumeOwner.Pending, by key
	Replaced string                    `json:",omitempty"` // key of the volume whose replicas have former contents
	Time     int64
}

func (c NoteReplacement) info() commandInfo {
	return commandInfo{kind: "NoteReplacement", level: feature.BackupContents, at: c.Time}
}

func (c NoteReplacement) apply(t *tx) (any, error) {
	for _, key := range sortedKeys(c.Pending) {
		if v := t.next.Volume(key); v != nil && !v.Deleted && !t.next.restoreRequested(key) {
			t.setPending(key, c.Pending[key])
		}
	}

	if old := tableOf[VolumeRestore](t.next).get(rowKey(c.Replaced, "")); old != nil && old.For != "" {
		r := *old
		r.For = ""
		t.putRestore(&r)
	}
	t.outdateCopies(c.Replaced)
	return Done{Index: t.index}, nil
}

func (t *tx) outdateCopies(key string) {
	if old := t.next.Volume(key); old != nil && old.Pool != nil {
		v := editPool(old)
		poolvolume.OutdateCopies(v.Pool, t.poolStep())
		t.putVolume(v)
	}
}

// backupOfUnit returns b, unless it has a volume's unit from different times and an earlier backup saved all of it.
// whole is false if the result has the unit from different times.
func (s *Snapshot) backupOfUnit(b *Backup, key, origin string) (_ *Backup, whole bool) {
	if !b.Partial() {
		return b, true
	}

	own := s.newestSaved(b, key, origin)
	unit := s.unitInBackup(b, own)
	if !slices.ContainsFunc(unit, func(v BackupVolume) bool { return !v.SavedWith(own) }) {
		return b, true
	}

	for _, earlier := range slices.Backward(s.OwnBackups()) {
		lacks := func(v BackupVolume) bool {
			old := s.newestSaved(earlier, v.Key, s.originOf(v))
			return old.Snapshot == "" || old.Error != ""
		}
		if earlier.ID < b.ID && !slices.ContainsFunc(unit, lacks) {
			return earlier, true
		}
	}
	return b, false
}

// originOf returns the node of a named volume's entry, or "" for other volumes.
func (s *Snapshot) originOf(v BackupVolume) string {
	if s.Volume(v.Key) != nil {
		return ""
	}
	return v.NodeID
}

// unitInBackup returns the entries with data of own's unit. The jobs determine it, because an entry that is repeated
// from an earlier backup, or was written before level 6, may lack BackupVolume.Unit.
func (s *Snapshot) unitInBackup(b *Backup, own BackupVolume) []BackupVolume {
	nodeID := own.NodeID
	if v := s.Volume(own.Key); v != nil {
		nodeID = v.NodeID
	}

	keys := s.VolumeUnits(nodeID, s.BacksUp)[own.Key]
	return slices.DeleteFunc(slices.Clone(b.Volumes), func(v BackupVolume) bool {
		otherNode := s.originOf(v) != "" && v.NodeID != nodeID
		return !slices.Contains(keys, v.Key) || otherNode || v.Snapshot == ""
	})
}
