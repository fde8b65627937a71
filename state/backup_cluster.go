package state

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// AwaitedNode is a member of a cluster that was restored from an off-site backup, until it returns or is removed. Its
// status is from the backup, so it may appear to be ready. From level 5 on.
type AwaitedNode struct {
	NodeID string
	Name   string

	CreateIndex uint64
	ModifyIndex uint64
}

func awaitedNodeTable() tableSpec[AwaitedNode] {
	return tableSpec[AwaitedNode]{
		name: "awaited-nodes", key: func(n *AwaitedNode) string { return n.NodeID },
		backup:   backupEncrypted,
		indexes:  func(n *AwaitedNode) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
		commands: []commandKind{command[NoteNodeReturn](), command[RemoveLostNodes]()},
	}
}

// AwaitedNodes returns the members that have not returned since the cluster was restored.
func (s *Snapshot) AwaitedNodes() []*AwaitedNode {
	return slices.Collect(tableOf[AwaitedNode](s).all())
}

// AwaitsNode reports whether a node is one of AwaitedNodes.
func (s *Snapshot) AwaitsNode(id string) bool { return tableOf[AwaitedNode](s).get(id) != nil }

func (t *tx) stopAwaiting(id string) {
	if t.next.AwaitsNode(id) {
		tableOf[AwaitedNode](t.next).remove(t, id)
	}
}

// WithRestores returns the unsealed state of a backup with a restore on standby for each of its volumes. self is the
// server that restores the cluster. lostNodes removes all other members, which starts the restores.
func (s *Snapshot) WithRestores(b *Backup, self TrustedNode, lostNodes bool) (*Snapshot, error) {
	t := s.editBackup()
	tableOf[TrustedNode](t.next).put(t, &self) // the only server could not be removed
	for m := range s.TrustedNodes() {
		tableOf[AwaitedNode](t.next).put(t, &AwaitedNode{NodeID: m.NodeID, Name: m.Name})
	}
	for n := range s.PresentNodes() {
		tableOf[AwaitedNode](t.next).put(t, &AwaitedNode{NodeID: n.ID, Name: n.Name})
	}
	t.stopAwaiting(self.NodeID)

	for v := range s.Volumes() {
		if !v.Deleted && !v.Remote() && v.location() != "" {
			t.addStandby(s, b, v.Key(), "")
		}
	}
	for o := range s.VolumeOwners() {
		for _, id := range o.Nodes {
			if s.Volume(o.Key) == nil {
				t.addStandby(s, b, o.Key, id)
			}
		}
	}

	// Older servers could not keep jobs off a unit from different times.
	if slices.ContainsFunc(t.next.VolumeRestores(), func(r *VolumeRestore) bool { return r.Unmatched }) {
		t.term = s.LeadTerm()
		if _, err := t.run(RaiseLevel{Term: t.term, Level: feature.BackupContents}); err != nil {
			return nil, err
		}
	}

	if !lostNodes {
		return t.next, nil
	}
	_, err := t.run(RemoveLostNodes{})
	return t.next, err
}

// addStandby prepares the restore of a volume, or of the data of a named volume on one node. s is the saved state.
func (t *tx) addStandby(s *Snapshot, b *Backup, key, origin string) {
	b, whole := s.backupOfUnit(b, key, origin)
	r := &VolumeRestore{Key: key, Origin: origin, NodeID: origin, Backup: b.ID, Standby: true}
	if !s.VolumeOwner(key).DataLost {
		r.From = s.newestSaved(b, key, origin)
		r.Unmatched = !whole && r.From.Error != ""
	}

	if old := s.unfinishedRestore(key, origin); old != nil { // it continues
		if !whole {
			unmatched := *old
			unmatched.Unmatched = true
			t.putRestore(&unmatched)
		}
		return
	}

	v := s.Volume(key)
	neverCreated := v != nil && v.neverCreated()
	lostEarlier := origin != "" && s.nodeGone(origin)
	if r.From.Snapshot == "" && (neverCreated || lostEarlier) {
		return
	}

	t.putRestore(r)
	if neverCreated && v.Pool != nil { // it was created during the backup, so no node may make an empty one
		v = editPool(v)
		v.Pool.Created = true
		t.putVolume(v)
	}
}

func (v *Volume) neverCreated() bool { return v.Dir == "" && (v.Pool == nil || !v.Pool.Created) }

// newestSaved returns the data to restore for a volume. If b lacks it because it has not been saved since it was
// restored onto another node or under another name, that is the source of that restore.
func (s *Snapshot) newestSaved(b *Backup, key, origin string) (newest BackupVolume) {
	for _, saved := range b.Volumes {
		same := saved.Key == key && (origin == "" || saved.NodeID == origin)
		if same && !s.OfDeletedNamespace(saved) && saved.Time >= newest.Time {
			newest = saved
		}
	}

	for r := range tableOf[VolumeRestore](s).prefixed(rowKey(key, "")) {
		if newest.Error != "" && newest.Snapshot == "" && r.Complete && r.NodeID == origin {
			older := r.From
			older.Error = newest.Error
			return older
		}
	}
	return newest
}

// unfinishedRestore returns the restore by which a volume has yet to get its data back from an earlier backup, or nil.
func (s *Snapshot) unfinishedRestore(key, origin string) *VolumeRestore {
	for _, r := range s.activeRestores(key) {
		same := r.Origin == origin || r.NodeID == origin
		if same && (r.Empty || r.Standby) {
			return r
		}
	}
	return nil
}

// NoteNodeReturn records that the agent of an AwaitedNode has responded.
type NoteNodeReturn struct {
	Term   uint64
	NodeID string
	Time   int64
}

func (c NoteNodeReturn) info() commandInfo {
	return commandInfo{kind: "NoteNodeReturn", level: feature.Backups, at: c.Time, leader: true, term: c.Term}
}

func (c NoteNodeReturn) apply(t *tx) (any, error) {
	t.stopAwaiting(c.NodeID)
	return Done{Index: t.index}, nil
}

// LostNodesDeclared reports whether RemoveLostNodes was applied since the latest restore or recovery.
func (s *Snapshot) LostNodesDeclared() bool { return s.meta.LostNodesDeclared }

// RemoveLostNodes declares that the machines that have not returned after a restore are powered off, including those
// that the state lacks. It applies RemoveNode to every AwaitedNode.
type RemoveLostNodes struct {
	RequestID string
	Except    []string `json:",omitempty"` // IDs of servers that have just returned
	Time      int64
}

func (c RemoveLostNodes) info() commandInfo {
	return commandInfo{kind: "RemoveLostNodes", level: feature.Backups, at: c.Time, request: c.RequestID,
		object: "the lost nodes"}
}

func (c RemoveLostNodes) apply(t *tx) (any, error) {
	t.next.meta.LostNodesDeclared = true

	for _, n := range t.next.AwaitedNodes() {
		if slices.Contains(c.Except, n.NodeID) {
			continue
		}

		m := t.next.TrustedNode(n.NodeID)
		if _, err := (RemoveNode{NodeID: n.NodeID, Name: n.Name, Server: m != nil && m.Server}).apply(t); err != nil {
			return nil, fmt.Errorf("remove the lost nodes: %w", err)
		}
	}
	return Done{Index: t.index}, nil
}
