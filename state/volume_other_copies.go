package state

import (
	"fmt"
	"path"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// DirectoryCopy is one of Volume.OtherCopies. A node has at most one of a volume.
type DirectoryCopy struct {
	NodeID string
	Path   string
	// Declined is set once other data has been chosen. Until then, this copy may be the newest.
	Declined bool `json:",omitempty"`
}

// OtherCopyOn returns the one of OtherCopies on a node, or the zero value.
func (v *Volume) OtherCopyOn(nodeID string) DirectoryCopy {
	if i := slices.IndexFunc(v.OtherCopies, func(c DirectoryCopy) bool { return c.NodeID == nodeID }); i >= 0 {
		return v.OtherCopies[i]
	}
	return DirectoryCopy{}
}

// Undecided reports whether the copy exists, and no other data has been chosen instead.
func (c DirectoryCopy) Undecided() bool { return c.Path != "" && !c.Declined }

// HasUndecidedCopy reports whether one of OtherCopies may be newer than the volume's directory.
func (v *Volume) HasUndecidedCopy() bool {
	return slices.ContainsFunc(v.OtherCopies, DirectoryCopy.Undecided)
}

// tracks reports whether a path on a node is the volume's directory, the target of its move, or awaits deletion.
func (v *Volume) tracks(nodeID, dirPath string) bool {
	d := VolumeDir{nodeID, path.Base(dirPath)}
	incoming := v.Copy != nil && d == VolumeDir{v.Copy.NodeID, v.Copy.Dir}
	return incoming || d == VolumeDir{v.NodeID, v.Dir} || slices.Contains(v.Old, d)
}

func (v *Volume) setOtherCopy(c DirectoryCopy) { v.OtherCopies = withCopy(v.OtherCopies, c) }

// withCopy replaces the copy on a node, or removes it if c has no path.
func withCopy(copies []DirectoryCopy, c DirectoryCopy) []DirectoryCopy {
	copies = slices.DeleteFunc(slices.Clone(copies), func(old DirectoryCopy) bool { return old.NodeID == c.NodeID })
	if c.Path != "" {
		copies = append(copies, c)
	}
	return copies
}

// declineOtherCopies records that a user has chosen a volume's directory, and none of its OtherCopies.
func (t *tx) declineOtherCopies(key string) {
	old := t.next.Volume(key)
	if old == nil || old.Type() != VolumeTypeCreated {
		return
	}

	v := *old
	v.Sent, v.Chosen = false, t.next.Generation()
	v.OtherCopies = slices.Clone(v.OtherCopies)
	for i := range v.OtherCopies {
		v.OtherCopies[i].Declined = true
	}
	t.putVolume(&v)
}

// abortMove is like abortCopy, but keeps the target of a move from before a restore. That move may have been completed,
// which makes its target the newest copy or the only one. The leader then finds it as one of OtherCopies.
func (s *Snapshot) abortMove(v *Volume, problem string) {
	moving := v.Copy != nil && v.NodeID != ""
	if moving && s.meta.Level >= feature.Backups && v.Copy.Generation != s.Generation() {
		v.Copy = nil
	}
	v.abortCopy(problem)
}

// checkNoNewerCopy returns an error if moving or converting a directory could hide newer data of the volume.
func (s *Snapshot) checkNoNewerCopy(v *Volume) error {
	sent := slices.ContainsFunc(s.activeRestores(v.Key()), func(r *VolumeRestore) bool { return r.Standby && r.Sent })
	if sent || v.Sent || v.HasUndecidedCopy() {
		return fmt.Errorf("another node may have newer data of it; first choose a copy as `drover health` says: %w",
			ErrConflict)
	}
	return nil
}

// NoteDirectoryCopy records which of Volume.OtherCopies a node has. It has no effect if the volume has changed since
// the node was asked, because a move may have created or deleted the directory.
type NoteDirectoryCopy struct {
	Term   uint64
	Volume VolumeRef
	NodeID string
	Path   string `json:",omitempty"` // "" if the node has none
	Time   int64
}

// NoteCopy returns the command, without its term and time, for the directory that a node has of a volume, or "" for
// none. changed is false if the command would record nothing new.
func (v *Volume) NoteCopy(nodeID, dirPath string) (c NoteDirectoryCopy, changed bool) {
	c = NoteDirectoryCopy{Volume: VolumeRef{v.Key(), v.ModifyIndex}, NodeID: nodeID}
	if !v.tracks(nodeID, dirPath) && len(dirPath) <= maxPathBytes {
		c.Path = dirPath
	}
	return c, c.Path != v.OtherCopyOn(nodeID).Path
}

func (c NoteDirectoryCopy) info() commandInfo {
	return commandInfo{kind: "NoteDirectoryCopy", level: feature.Backups, at: c.Time, leader: true, term: c.Term}
}

func (c NoteDirectoryCopy) apply(t *tx) (any, error) {
	if old := t.next.Volume(c.Volume.Key); old != nil && old.ModifyIndex == c.Volume.ModifyIndex {
		v := *old
		v.setOtherCopy(DirectoryCopy{NodeID: c.NodeID, Path: c.Path})
		t.putVolume(&v)
	}
	return Done{Index: t.index}, nil
}

// AdoptDirectory chooses the data of a directory volume after a restore: the one of Volume.OtherCopies or
// VolumeOwner.Unlisted on a node, or else its directory on that node. It deletes no data.
type AdoptDirectory struct {
	RequestID string
	Key       string
	NodeID    string
	Time      int64
}

func (c AdoptDirectory) info() commandInfo {
	return commandInfo{kind: "AdoptDirectory", level: feature.Backups, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c AdoptDirectory) apply(t *tx) (any, error) {
	fail := volumeError("adopt", c.Key)
	if len(t.next.UnlistedCopies(c.Key)) > 0 {
		if err := t.adoptUnlisted(c.Key, c.NodeID); err != nil {
			return nil, fail(err)
		}
	}

	v := t.next.Volume(c.Key)
	if v == nil || v.Deleted || v.Type() != VolumeTypeCreated {
		return nil, fail(ErrNotFound)
	}

	other := v.OtherCopyOn(c.NodeID).Path
	switch {
	case other != "":
		if err := t.switchDirectory(v, c.NodeID, other, !v.Missing); err != nil {
			return nil, fail(err)
		}
		t.clearDataLoss(c.Key)
	case c.NodeID != v.NodeID || v.Missing || t.next.nodeGone(c.NodeID):
		return nil, fail(errNoCopy(t.next, c.NodeID))
	case t.next.AwaitsNode(c.NodeID): // the restore on standby is still needed if it never does
		return nil, fail(fmt.Errorf("node %s has not returned; start it first: %w", t.next.nodeName(c.NodeID),
			ErrConflict))
	}

	t.declineOtherCopies(c.Key)
	t.dropRestores(func(r *VolumeRestore) bool {
		return r.Key == c.Key && r.Ended == 0 && (r.Standby || other != "")
	})
	t.changes.dirty = true
	return Done{Index: t.index}, nil
}

func errNoCopy(s *Snapshot, nodeID string) error {
	return fmt.Errorf("node %s has no copy of it; see `drover health`: %w", s.nodeName(truncate(nodeID, maxNameBytes)),
		ErrConflict)
}

// switchDirectory makes a directory that a node already has the volume's data. With keep, the former directory becomes
// one of OtherCopies.
func (t *tx) switchDirectory(old *Volume, nodeID, dirPath string, keep bool) error {
	v, dir := *old, path.Base(dirPath)
	if old.NodeID != nodeID {
		t.stopPrimaryUsers(old, fmt.Sprintf("volume %q was found on node %s", old.Name, t.next.nodeName(nodeID)))
	}
	if keep && !t.next.nodeGone(old.NodeID) {
		v.setOtherCopy(DirectoryCopy{NodeID: old.NodeID, Path: old.Path, Declined: true})
	}
	v.setOtherCopy(DirectoryCopy{NodeID: nodeID})

	t.next.abortMove(&v, "")
	t.dropOldDirs(&v, func(d VolumeDir) bool { return d.Dir == dir || t.next.nodeGone(d.NodeID) })
	v.NodeID, v.Dir = nodeID, dir
	v.Path, v.Missing, v.Sent = dirPath, false, false
	t.putVolume(&v, old.NodeID, v.NodeID)
	return t.checkVolumeNode(nodeID)
}
