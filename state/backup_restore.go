package state

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/feature"
)

// maxRestoreNodes limits the nodes that a failing restore tries, because the backup itself may be at fault.
const maxRestoreNodes = 5

// VolumeRestore is the restore of a volume from an off-site backup. No job may use the volume until it has ended. From
// level 5 on.
type VolumeRestore struct {
	Key string // of the volume that gets the data
	// For a named volume, Origin is the node that had the data and NodeID the one that gets it.
	Origin string `json:",omitempty"`
	NodeID string `json:",omitempty"`

	Backup string       // see Backup.ID
	From   BackupVolume // has no Snapshot if the backup lacks the volume

	// Requested is set if a user has asked for this backup, which then wins over any data that nodes have.
	Requested bool `json:",omitempty"`
	// Standby is set in a restored cluster while the volume's data may have survived.
	Standby bool `json:",omitempty"`
	// Sent is set on standby if a move has read the volume's directory, so that another node may have newer data.
	Sent bool `json:",omitempty"`
	// Survivors are the IDs of other nodes that have joined with data of the named volume since the restore began.
	Survivors []string `json:",omitempty"`
	// Empty is set if the volume was created for the restore, so that it has no contents to fall back on.
	Empty      bool   `json:",omitempty"`
	PoolID     string `json:",omitempty"` // of the pool volume that was created for it
	Generation uint64 `json:",omitempty"` // Snapshot.Generation when it was started or placed

	Tried   []string `json:",omitempty"` // IDs of the nodes on which it was placed, the latest last
	Failing bool     `json:",omitempty"` // it has failed repeatedly on its node

	Copied   int64  `json:",omitempty"` // bytes
	Problem  string `json:",omitempty"` // why the last attempt failed, or why it was canceled
	Ended    int64  `json:",omitempty"` // cluster time
	Complete bool   `json:",omitempty"`
	Previous string `json:",omitempty"` // where the node keeps the replaced contents

	CreateIndex uint64
	ModifyIndex uint64

	// New is set if the volume neither existed nor was lost, so that canceling deletes it. From level 6 on.
	New bool `json:",omitempty"`
	// For is the key of the requested volume of a unit, until this one is replaced again. From level 6 on.
	For string `json:",omitempty"`
	// Unmatched is set in a restored cluster if From is of another time than the rest of its unit, so that its jobs
	// wait for a user once it is complete. From level 6 on.
	Unmatched bool `json:",omitempty"`
}

// RestoreRef identifies a VolumeRestore.
type RestoreRef struct {
	Key, Origin string
	CreateIndex uint64
}

// Ref returns a reference that does not match a later restore of the same volume.
func (r *VolumeRestore) Ref() RestoreRef { return RestoreRef{r.Key, r.Origin, r.CreateIndex} }

// ID returns a short form of Ref.
func (r *VolumeRestore) ID() string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, r.rowKey(), "\x00", r.CreateIndex)))
}

func (r *VolumeRestore) rowKey() string { return rowKey(r.Key, r.Origin) }

func volumeRestoreTable() tableSpec[VolumeRestore] {
	return tableSpec[VolumeRestore]{
		name: "volume-restores", key: (*VolumeRestore).rowKey,
		backup:  backupEncrypted, // restoring a state snapshot must not repeat a restore
		indexes: func(r *VolumeRestore) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
		commands: []commandKind{
			command[StartRestore](), command[CancelRestore](), command[PlaceRestores](), command[UpdateRestore](),
			command[StartRestores](), command[NoteReplacement](),
		},
	}
}

// VolumeRestores returns the current and recent restores, ordered by key.
func (s *Snapshot) VolumeRestores() []*VolumeRestore {
	return slices.Collect(tableOf[VolumeRestore](s).all())
}

// ActiveRestore returns a restore unless it has ended.
func (s *Snapshot) ActiveRestore(ref RestoreRef) *VolumeRestore {
	if r := tableOf[VolumeRestore](s).get(rowKey(ref.Key, ref.Origin)); r != nil && r.Ref() == ref && r.Ended == 0 {
		return r
	}
	return nil
}

func (s *Snapshot) activeRestores(key string) []*VolumeRestore {
	all := tableOf[VolumeRestore](s)
	if all.count() == 0 {
		return nil
	}
	ended := func(r *VolumeRestore) bool { return r.Ended != 0 }
	return slices.DeleteFunc(slices.Collect(all.prefixed(rowKey(key, ""))), ended)
}

// AwaitsRestore reports whether a restore keeps jobs off a volume. One on standby does so only for a named volume,
// which any node would create empty, for a directory that was sent, and for a missing one that may be elsewhere.
func (s *Snapshot) AwaitsRestore(key string) bool {
	return slices.ContainsFunc(s.activeRestores(key), func(r *VolumeRestore) bool {
		v := s.StandbyDirectory(r)
		missing := v != nil && v.Missing && r.Problem != ""
		searching := missing || v != nil && r.Sent
		return !r.Standby || r.Origin != "" || searching || s.RestoreNeedsNode(r)
	})
}

// AwaitsDataOn is like AwaitsData, but ignores the restores of a named volume on other nodes. It includes a
// PendingRestore.
func (s *Snapshot) AwaitsDataOn(key, nodeID string) bool {
	o := s.VolumeOwner(key)
	return o.DataLost || s.pendingTrouble(key, nodeID) != nil || s.awaitsImage(key) ||
		s.restoreTrouble(key, nodeID) != nil
}

func (s *Snapshot) restoreRequested(key string) bool {
	return slices.ContainsFunc(s.activeRestores(key), func(r *VolumeRestore) bool { return r.Requested })
}

func (s *Snapshot) nodeGone(id string) bool {
	n := s.Node(id)
	return n == nil || n.Removed()
}

// RestoreTarget is the storage that a restore writes to.
type RestoreTarget struct {
	NodeID     string
	Dir        string `json:",omitempty"`
	PoolID     string `json:",omitempty"`
	Generation uint64 `json:",omitempty"`
	Settled    bool   `json:",omitempty"` // it is not being created, converted or moved
}

// RestoreTarget returns where the volume of a restore is.
func (s *Snapshot) RestoreTarget(r *VolumeRestore) RestoreTarget {
	switch v := s.Volume(r.Key); {
	case r.Origin != "":
		return RestoreTarget{NodeID: r.NodeID, Settled: true}
	case v == nil || v.Deleted || v.NodeID == "" && v.Copy == nil:
		return RestoreTarget{}
	case v.Pool != nil:
		return RestoreTarget{NodeID: v.NodeID, PoolID: v.Pool.ID, Generation: v.Pool.Generation,
			Settled: v.Pool.Created && v.Pool.Move == nil}
	default:
		return RestoreTarget{NodeID: v.location(), Dir: v.Dir, Settled: v.Copy == nil}
	}
}

// RestoreNeedsNode reports whether the volume of a restore has to be created, because no member has any of its data.
func (s *Snapshot) RestoreNeedsNode(r *VolumeRestore) bool {
	survives := func(m PoolMember) bool { return m.HasData() && !s.nodeGone(m.NodeID) }

	switch id, v := s.RestoreTarget(r).NodeID, s.Volume(r.Key); {
	case r.Ended != 0:
		return false
	case s.nodeGone(id):
		return v == nil || v.Pool == nil || !slices.ContainsFunc(v.Pool.Members, survives)
	default:
		return r.Empty && r.Generation == s.Generation() && s.Node(id).Status == NodeStatusDown
	}
}

// RestoreMayMove reports whether a restore can start again on another node, because its volume is still empty. An
// image that was not created for the restore has data, see AdoptsImage.
func (s *Snapshot) RestoreMayMove(r *VolumeRestore) bool {
	if v := s.Volume(r.Key); v != nil && v.Pool != nil {
		if v.Pool.ID != r.PoolID || v.Pool.Move != nil || len(v.Pool.Replicas()) > 0 {
			return false
		}
	}

	empty := r.Ended == 0 && r.Empty && r.Generation == s.Generation()
	return empty && len(r.Tried) < maxRestoreNodes
}

// StandbyDirectory returns the volume of a restore if it is a directory that a restored cluster has not found yet. It
// may have been moved to another node after the backup.
func (s *Snapshot) StandbyDirectory(r *VolumeRestore) *Volume {
	if v := s.Volume(r.Key); v != nil && v.Pool == nil && r.Standby && r.Origin == "" && r.Ended == 0 {
		return v
	}
	return nil
}

// MayHaveMoved reports whether a volume is a StandbyDirectory.
func (s *Snapshot) MayHaveMoved(key string) bool {
	return slices.ContainsFunc(s.activeRestores(key), func(r *VolumeRestore) bool {
		return s.StandbyDirectory(r) != nil
	})
}

// RestoredVolume returns the volume that placing a restore creates, without a node. It is nil for a named volume.
func (s *Snapshot) RestoredVolume(r *VolumeRestore) *Volume {
	if r.Origin != "" {
		return nil
	}

	o, saved := s.VolumeOwner(r.Key), cmp.Or(r.From.Settings, &BackupVolumeSettings{})
	v := Volume{Name: o.Name, Namespace: o.Namespaces()[0], Scoped: !o.Bare(), AccessModes: saved.AccessModes}
	switch old := s.Volume(r.Key); {
	case old != nil:
		v = *old
		s.abortMove(&v, "")
		v.dropDirectory()
		v.NodeID = ""
		if old.Pool != nil {
			v.Pool = &PoolVolume{CapacityMB: old.Pool.CapacityMB, Policy: old.Pool.Policy, Grows: old.Pool.Grows}
		}
	case r.From.Type == VolumeTypePool && saved.Grows && s.meta.Level >= feature.GrowingVolumes:
		v.Pool = &PoolVolume{CapacityMB: r.From.restoredCapacityMB(), Policy: saved.Policy, Grows: true}
	case r.From.Type == VolumeTypePool:
		v.Pool = &PoolVolume{CapacityMB: r.From.CapacityMB, Policy: saved.Policy}
	default:
		v.CapacityMinMB = r.From.CapacityMB
	}
	return &v
}

// VolumeKeysOn returns the keys of the volumes that an index of a group mounts on a node, which may be nil. It omits
// those of which it mounts only a snapshot.
func (s *Snapshot) VolumeKeysOn(j *Job, g *TaskGroup, index int, n *Node) (keys []string) {
	for _, r := range j.volumeRequestsOn(g, n) {
		if r.At == "" {
			keys = append(keys, s.VolumeKey(j.Namespace, r.SourceOf(index), r.Named()))
		}
	}
	return keys
}

// RestoredTo returns the ID of the node with the data that a named volume had on some node at a Raft index.
func (s *Snapshot) RestoredTo(key, nodeID string, index uint64) string {
	for {
		r := tableOf[VolumeRestore](s).get(rowKey(key, nodeID))
		if r == nil || r.Ended == 0 || r.ModifyIndex <= index {
			return nodeID
		}
		nodeID, index = r.NodeID, r.ModifyIndex
	}
}

// RestoredNode returns the node to which the named volumes of an allocation were restored, or nil.
func (s *Snapshot) RestoredNode(a *Alloc) *Node {
	if tableOf[VolumeRestore](s).count() == 0 || s.groupOf(a) == nil {
		return nil
	}

	j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	for _, key := range s.VolumeKeysOn(j, s.groupOf(a), a.Index, s.Node(a.NodeID)) {
		if id := s.RestoredTo(key, a.NodeID, a.CreateIndex); id != a.NodeID {
			return s.Node(id)
		}
	}
	return nil
}

// restoreTrouble explains AwaitsRestore, or returns nil. A node with its own data of a named volume need not wait for
// that of the others.
func (s *Snapshot) restoreTrouble(key, nodeID string) *VolumeTrouble {
	if !s.AwaitsRestore(key) {
		return nil
	}

	o := s.VolumeOwner(key)
	here := func(r *VolumeRestore) bool { return r.Origin == "" || r.NodeID == nodeID && !r.Standby }
	if slices.Contains(o.Nodes, nodeID) && !slices.ContainsFunc(s.activeRestores(key), here) {
		return nil
	}
	return &VolumeTrouble{fmt.Sprintf("volume %q is waiting to be restored from a backup", o.Name),
		"see drover backup status"}
}

// requestRestoreTrouble is like restoreTrouble, but also covers a request whose name only the node knows.
func (s *Snapshot) requestRestoreTrouble(n *Node, namespace, key string, r *VolumeRequest) *VolumeTrouble {
	if !r.Dynamic() {
		return s.restoreTrouble(key, n.ID)
	}

	for _, restore := range s.VolumeRestores() {
		name := volumeName(restore.Key)
		if !matchesPattern(r.pattern(), name) || s.VolumeKey(namespace, name, true) != restore.Key {
			continue
		}
		if trouble := s.restoreTrouble(restore.Key, n.ID); trouble != nil {
			return trouble
		}
		if s.VolumeOwner(restore.Key).DataLost {
			return s.dataTrouble(restore.Key)
		}
		if trouble := s.pendingTrouble(restore.Key, n.ID); trouble != nil {
			return trouble
		}
	}
	return nil
}

// CheckNoRestore returns an error if a volume awaits a restore.
func (s *Snapshot) CheckNoRestore(key string) error {
	if !s.AwaitsRestore(key) {
		return s.checkNoSnapshotRestore(key)
	}

	return fmt.Errorf("the volume is being restored from a backup; wait for that, or run %s: %w",
		s.cancelRestoreCommand(key), ErrConflict)
}

// CheckBackupLocation returns an error if a restore needs the current location, and the given one differs from it.
func (s *Snapshot) CheckBackupLocation(location string) error {
	if current := s.BackupSettings().Location; current == "" || current == location {
		return nil
	}

	for _, r := range s.VolumeRestores() {
		if r.Ended == 0 && r.From.Snapshot != "" {
			return fmt.Errorf("leave the backup location: the restore of volume %q needs it; wait for the restores in "+
				"`drover backup status` or, if the location is gone, cancel each, starting with %s: %w",
				volumeName(r.Key), s.cancelRestoreCommand(r.Key), ErrConflict)
		}
	}
	return nil
}

func (s *Snapshot) cancelRestoreCommand(key string) string {
	o := s.VolumeOwner(key)
	return wording.InlineCommand("backup restore --cancel --volume "+wording.ShellQuote(o.Name), o.Namespace)
}
