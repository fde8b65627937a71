package state

import (
	"fmt"
	"path"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// UnlistedCopies returns those of VolumeOwner.Unlisted that a user can adopt.
func (s *Snapshot) UnlistedCopies(key string) []DirectoryCopy {
	if s.Volume(key) != nil {
		return nil
	}

	gone := func(c DirectoryCopy) bool { return s.nodeGone(c.NodeID) }
	return slices.DeleteFunc(slices.Clone(s.VolumeOwner(key).Unlisted), gone)
}

func (o *VolumeOwner) unlistedOn(nodeID string) string {
	if i := slices.IndexFunc(o.Unlisted, func(c DirectoryCopy) bool { return c.NodeID == nodeID }); i >= 0 {
		return o.Unlisted[i].Path
	}
	return ""
}

// NoteUnlistedCopy records which of VolumeOwner.Unlisted a node has.
type NoteUnlistedCopy struct {
	Term   uint64
	Key    string
	NodeID string
	Path   string `json:",omitempty"` // "" if the node has none
	Time   int64
}

// NoteUnlisted is like Volume.NoteCopy for a key without a Volume.
func (o *VolumeOwner) NoteUnlisted(nodeID, dirPath string) (c NoteUnlistedCopy, changed bool) {
	c = NoteUnlistedCopy{Key: o.Key, NodeID: nodeID}
	if len(dirPath) <= maxPathBytes {
		c.Path = dirPath
	}
	return c, c.Path != o.unlistedOn(nodeID)
}

func (c NoteUnlistedCopy) info() commandInfo {
	return commandInfo{kind: "NoteUnlistedCopy", level: feature.Backups, at: c.Time, leader: true, term: c.Term}
}

func (c NoteUnlistedCopy) apply(t *tx) (any, error) {
	if o := *t.next.VolumeOwner(c.Key); o.CreateIndex != 0 && t.next.Volume(c.Key) == nil {
		o.Unlisted = withCopy(o.Unlisted, DirectoryCopy{NodeID: c.NodeID, Path: c.Path})
		t.putOwner(&o)
	}
	return Done{Index: t.index}, nil
}

// adoptUnlisted creates the directory volume that a node already has.
func (t *tx) adoptUnlisted(key, nodeID string) error {
	s := t.next
	o := *s.VolumeOwner(key)
	dirPath := o.unlistedOn(nodeID)
	if dirPath == "" {
		return errNoCopy(s, nodeID)
	}

	v := &Volume{Name: o.Name, Namespace: o.Namespaces()[0], Scoped: !o.Bare(), NoBackup: o.NoBackup,
		NodeID: nodeID, Dir: path.Base(dirPath), Path: dirPath,
		OtherCopies: withCopy(o.Unlisted, DirectoryCopy{NodeID: nodeID})}
	t.stopUsersElsewhere(v)

	o.Namespace, o.Unlisted = v.Namespace, nil
	t.putOwner(&o)
	t.putVolume(v, nodeID)
	t.clearDataLoss(key)
	t.dropRestores(func(r *VolumeRestore) bool { return r.Key == key })
	return t.checkVolumeNode(nodeID)
}

// stopUsersElsewhere stops the allocations that use a directory volume's name as a named volume on other nodes.
func (t *tx) stopUsersElsewhere(v *Volume) {
	for _, n := range slices.Collect(t.next.Nodes()) {
		if n.ID != v.NodeID {
			named := *v
			named.NodeID = n.ID
			t.stopPrimaryUsers(&named, fmt.Sprintf("volume %q is now on node %s", v.Name, t.next.nodeName(v.NodeID)))
		}
	}
}

// hasSurvivor reports whether a named volume was restored on one node, and another has data that may be newer.
func (s *Snapshot) hasSurvivor(key string) bool {
	for r := range tableOf[VolumeRestore](s).prefixed(rowKey(key, "")) {
		returned := r.Origin != r.NodeID && !s.nodeGone(r.Origin)
		if r.Complete && (returned || len(r.Survivors) > 0) {
			return true
		}
	}
	return false
}

// checkNoUnlistedCopy returns an error if a new directory on a node would hide one of VolumeOwner.Unlisted.
func (s *Snapshot) checkNoUnlistedCopy(key, nodeID string) error {
	if dirPath := s.VolumeOwner(key).unlistedOn(nodeID); dirPath != "" && s.Volume(key) == nil {
		return fmt.Errorf("node %s has earlier data of it in %s; adopt or delete that as `drover health` says: %w",
			s.nodeName(nodeID), dirPath, ErrConflict)
	}
	return nil
}

// noteSurvivor records that a node has brought data of a named volume that is restored from a backup.
func (t *tx) noteSurvivor(key, nodeID string) {
	restores := slices.Collect(tableOf[VolumeRestore](t.next).prefixed(rowKey(key, "")))
	if len(restores) == 0 {
		return
	}

	for a := range t.next.AllocsByNode(nodeID) {
		if _, created := t.next.volumeUse(a, key); created && a.CreateIndex >= restores[0].CreateIndex {
			return
		}
	}
	if slices.ContainsFunc(restores, func(r *VolumeRestore) bool { return r.NodeID == nodeID }) {
		return
	}

	if r := *restores[0]; r.Origin != "" && !r.Requested {
		r.Survivors = sortedSet(append(slices.Clone(r.Survivors), nodeID))
		t.putRestore(&r)
	}
}
