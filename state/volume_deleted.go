package state

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

// KeptData identifies the data of a deleted volume. From level 8 on.
type KeptData struct {
	// ID is PoolVolume.ID, or the name of a directory. It is derived from the deletion for a named volume.
	ID    string
	Named bool   `json:",omitempty"`
	Index uint64 // Raft index of the deletion
	Date  int64  // of the deletion
}

// DeletedVolume is what a node stores with the data of a deleted volume. It is no row: once the nodes have set the
// data aside, the cluster has forgotten the volume, so that it takes neither a name nor a reservation.
type DeletedVolume struct {
	KeptData
	Settings   Volume   // without its location and status
	SharedWith []string `json:",omitempty"`
	Unclaimed  bool     `json:",omitempty"` // it had no owner

	// ClusterID and NamespaceIndexes, which has the CreateIndex of each of Namespaces, identify its owners.
	ClusterID        string
	NamespaceIndexes []uint64
}

// Namespaces returns the former owner, followed by the namespaces that the volume was shared with.
func (d *DeletedVolume) Namespaces() []string {
	return append([]string{d.Settings.Namespace}, d.SharedWith...)
}

// namespaceIndexes tells namespaces from later ones of the same names.
func (s *Snapshot) namespaceIndexes(names []string) []uint64 {
	indexes := make([]uint64, len(names))
	for i, name := range names {
		if n := s.Namespace(name); n != nil && name != NamespaceDefault { // that one is never deleted
			indexes[i] = n.CreateIndex
		}
	}
	return indexes
}

// FormerOwners returns those of a deleted volume's namespaces that still exist, the owner first. It returns nil if the
// owner is gone. A namespace that has been created again is another one.
func (s *Snapshot) FormerOwners(d *DeletedVolume) (namespaces []string) {
	names := d.Namespaces()
	if d.ClusterID != s.ClusterID() || len(d.NamespaceIndexes) != len(names) {
		return nil
	}

	for i, index := range s.namespaceIndexes(names) {
		switch {
		case s.Namespace(names[i]) != nil && index == d.NamespaceIndexes[i]:
			namespaces = append(namespaces, names[i])
		case i == 0:
			return nil
		}
	}
	return namespaces
}

// keptData returns what the nodes would keep if the volume with a key were deleted, and the nodes that have it.
func (s *Snapshot) keptData(key string) (kept KeptData, nodeIDs []string) {
	switch v := s.Volume(key); {
	case s.meta.Level < feature.UndoDelete:
	case v == nil && len(s.VolumeOwner(key).Nodes) > 0:
		id := sha256.Sum256(fmt.Append(nil, s.ClusterID(), s.Generation(), key, s.VolumeOwner(key).ModifyIndex))
		return KeptData{ID: fmt.Sprintf("%x", id[:16]), Named: true}, s.VolumeOwner(key).Nodes
	case v == nil || v.Deleted || v.Remote():
	case v.Pool != nil && v.Pool.Created:
		return KeptData{ID: v.Pool.ID}, []string{v.NodeID}
	case v.Dir != "": // also while it is being converted
		return KeptData{ID: v.Dir}, []string{v.NodeID}
	case v.Copy != nil && v.Copy.Undelete:
		return KeptData{ID: v.Copy.Dir}, []string{v.Copy.NodeID}
	}
	return KeptData{}, nil
}

// CanUndoDelete reports whether the volume with a key could be adopted again if it were deleted now.
func (s *Snapshot) CanUndoDelete(key string) bool {
	_, nodeIDs := s.keptData(key)
	if v := s.Volume(key); v != nil && v.Missing {
		return false
	}

	return len(nodeIDs) > 0 && !slices.ContainsFunc(nodeIDs, func(id string) bool {
		n := s.Node(id)
		return n == nil || n.Status != NodeStatusReady || n.Level < feature.UndoDelete
	})
}

// deleteAndKeep is like deleteData, but has the nodes keep the data.
func (c DeleteVolume) deleteAndKeep(t *tx) (any, error) {
	kept, _ := t.next.keptData(c.Name)
	result, err := c.deleteData(t)

	if old := t.next.Volume(c.Name); err == nil && old != nil && kept.ID != "" {
		v := *old
		v.Keep = kept
		v.Keep.Index, v.Keep.Date = t.index, t.next.Date(c.Time)
		t.putVolume(&v)
	}
	return result, err
}

// DeletedVolume returns what a node must store with some data of a volume that is being deleted, or nil if it must
// delete that data. dataID is a VolumeDir.Dir or a PoolVolume.ID.
func (s *Snapshot) DeletedVolume(v *Volume, nodeID, dataID string) *DeletedVolume {
	isKept := v.Keep.ID == dataID || (v.Keep.Named && VolumeDir{nodeID, dataID}.Named())
	if n := s.Node(nodeID); v.Keep.ID == "" || !isKept || n == nil || n.Level < feature.UndoDelete {
		return nil
	}

	o := s.VolumeOwner(v.Key())
	d := &DeletedVolume{
		KeptData: v.Keep, Settings: v.settings(), SharedWith: o.SharedWith, Unclaimed: o.Namespace == "",
		ClusterID: s.ClusterID(), NamespaceIndexes: s.namespaceIndexes(o.Namespaces()),
	}
	d.Settings.Namespace = o.Namespaces()[0]
	if v.Keep.Named {
		d.Settings.NoBackup = o.NoBackup
	}
	if v.Pool != nil && v.Pool.ID != v.Keep.ID { // its conversion was not complete
		d.Settings.Pool = nil
	}
	return d
}

// settings returns what users and jobs have chosen for a volume on a node.
func (v *Volume) settings() Volume {
	out := Volume{
		Name: v.Name, Namespace: v.Namespace, AccessModes: v.AccessModes, Mode: v.Mode, UID: v.UID, GID: v.GID,
		CapacityMinMB: v.CapacityMinMB, CapacityMaxMB: v.CapacityMaxMB, Ordered: v.Ordered, NoBackup: v.NoBackup,
		Unfilled: v.Unfilled, Origin: v.Origin,
	}
	if p := v.Pool; p != nil {
		out.Pool = &PoolVolume{ID: p.ID, CapacityMB: p.CapacityMB, Policy: p.Policy, Grows: p.Grows}
	}
	return out
}

// UndeleteVolume makes a volume of data that nodes have kept. The node of a pool volume or a directory then takes the
// data back. The nodes of a named volume have already done that.
type UndeleteVolume struct {
	RequestID  string
	Settings   *Volume
	ID         string   // see KeptData
	Named      bool     `json:",omitempty"`
	NodeIDs    []string // several only for a named volume
	SharedWith []string `json:",omitempty"`
	Generation uint64   `json:",omitempty"` // see AdoptVolume
	Live       bool     `json:",omitempty"`
	Time       int64
}

func (c UndeleteVolume) info() commandInfo {
	s := commandInfo{kind: "UndeleteVolume", level: feature.UndoDelete, at: c.Time, request: c.RequestID}
	if c.Settings != nil {
		s.object = "volume " + c.Settings.Name
	}
	return s
}

func (c UndeleteVolume) validate() error { return CreateVolume{Volume: c.Settings}.validate() }

// Check returns the error with which the command would fail on a snapshot.
func (c UndeleteVolume) Check(s *Snapshot) error {
	if err := c.validate(); err != nil {
		return err
	}
	_, result := s.With(s.Index()+1, s.LeadTerm(), c)
	err, _ := result.(error)
	return err
}

func (c UndeleteVolume) apply(t *tx) (any, error) {
	if c.Settings == nil || checkKey(c.Settings.Name) != nil || len(c.NodeIDs) == 0 {
		return nil, fmt.Errorf("adopt volume: name or node is missing: %w", ErrInvalid)
	}
	v := c.Settings.settings()
	v.Namespace = cmp.Or(v.Namespace, NamespaceDefault)
	key := t.next.VolumeKey(v.Namespace, v.Name, true)

	create := c.createRow
	if c.Named {
		create = c.recordNamed
	}
	if err := c.checkUnused(t.next, key); err != nil {
		return nil, volumeError("adopt", key)(err)
	}
	if err := create(t, &v, key); err != nil {
		return nil, err
	}

	t.clearDataLoss(key)
	if len(c.SharedWith) > 0 {
		return ShareVolume{Key: key, Namespaces: c.SharedWith}.apply(t)
	}
	return Done{Index: t.index}, nil
}

// checkUnused returns an error if another volume has the name or the data.
func (c UndeleteVolume) checkUnused(s *Snapshot, key string) error {
	for v := range s.Volumes() {
		hasData := v.Keep.ID == c.ID || v.HasData(c.ID)
		if v.Deleted && (hasData || v.Key() == key) {
			return fmt.Errorf("a node has not confirmed the deletion yet; try again or, if that node is down, first "+
				"run %s: %w", wording.InlineCommand("volume delete --force", v.Namespace, v.Name), ErrConflict)
		}
		if hasData {
			return fmt.Errorf("it has been adopted already: %w", ErrConflict)
		}
	}

	// The nodes of a named volume may have reported it by now.
	v, hasNamed := s.Volume(key), len(s.VolumeOwner(key).Nodes) > 0 && !c.Named
	failed := v != nil && !v.Remote() && v.NodeID == "" && v.Copy == nil && !c.Named
	if hasNamed || s.OffersHostVolume(key) || (v != nil && !failed) {
		return errNameInUse(c.Settings.Name)
	}
	return nil
}

func errNameInUse(name string) error {
	return fmt.Errorf("another volume has this name; adopt the deleted one with `--as %s`, or first delete the other "+
		"one, and then choose with --id: %w", wording.ShellQuote("old-"+name), ErrConflict)
}

// HasData reports whether a volume uses the image or the directory with a KeptData.ID.
func (v *Volume) HasData(id string) bool {
	return v.Dir == id || (v.Pool != nil && v.Pool.ID == id) || (v.Copy != nil && v.Copy.Dir == id)
}

// createRow stores a pool volume or a directory volume.
func (c UndeleteVolume) createRow(t *tx, v *Volume, key string) error {
	v.Copy = &VolumeCopy{NodeID: c.NodeIDs[0], Dir: c.ID}
	if v.Pool != nil {
		v.Pool.ID, v.Pool.Adopted = c.ID, true
		if err := t.next.checkPoolCapacity(c.NodeIDs[0], v.Pool.CapacityMB); err != nil { // it gave up its reservation
			return volumeError("adopt", key)(err)
		}
	}
	if _, err := (CreateVolume{Volume: v}).createOnNode(t); err != nil {
		return err
	}

	if stored := t.next.Volume(key); stored.Pool != nil {
		v = editPool(stored)
		poolvolume.Continue(v.Pool, c.Generation, c.Live)
	} else {
		v = new(*stored)
		v.Copy = &VolumeCopy{NodeID: c.NodeIDs[0], Dir: c.ID, Undelete: true}
	}
	t.putVolume(v)
	return nil
}

// recordNamed stores the owner and the nodes of a named volume.
func (c UndeleteVolume) recordNamed(t *tx, v *Volume, key string) error {
	if err := t.scopeVolume(v); err != nil {
		return volumeError("adopt", key)(err)
	}
	t.ensureNamespace(v.Namespace)
	t.claimVolume(key, v.Namespace)

	o := *t.next.VolumeOwner(key)
	o.Nodes, o.NoBackup = sortedSet(slices.Concat(o.Nodes, c.NodeIDs)), v.NoBackup
	t.putOwner(&o)
	t.touchVolumeNodes(key)
	return nil
}
