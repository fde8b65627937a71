package state

import (
	"fmt"
	"iter"
	"slices"
)

// Volume is a data directory that an agent created at an operator's request. Its key is unique in the cluster, and it
// is located on one node. During a move it belongs to the source node. From level 3 on.
type Volume struct {
	Name        string
	NodeID      string      `json:",omitempty"` // node that holds it; "" until it is created
	Path        string      `json:",omitempty"` // path on that node
	Capacity    int64       `json:",omitempty"` // size of its file system in bytes
	AccessModes []string    `json:",omitempty"` // modes that jobs may request; empty allows any
	Mode        string      `json:",omitempty"` // initial permissions, such as "0750"
	UID         int         `json:",omitempty"` // initial owner
	GID         int         `json:",omitempty"`
	Dir         string      `json:",omitempty"` // unique name of its directory
	Copy        *VolumeCopy `json:",omitempty"` // creation or move in progress
	Old         []VolumeDir `json:",omitempty"` // directories that await deletion
	Deleted     bool        `json:",omitempty"` // the row is deleted once Old is empty
	Problem     string      `json:",omitempty"` // why the last creation or move failed
	CreateIndex uint64
	ModifyIndex uint64

	Namespace string `json:",omitempty"` // owner; from level 4 on
	// The size that was requested for it, which counts against the namespace's quota; from level 4 on.
	CapacityMinMB int64 `json:",omitempty"`
	CapacityMaxMB int64 `json:",omitempty"`
	// Scoped is set if its key includes the namespace, see VolumeOwner; from level 4 on.
	Scoped bool `json:",omitempty"`
	// Ordered is set once an ordered group has used it, see Snapshot.StartedBefore; from level 4 on.
	Ordered bool `json:",omitempty"`

	// At most one of these is set, see Type; from level 4 on.
	Pool    *PoolVolume    `json:",omitempty"`
	Network *NetworkVolume `json:",omitempty"`
	CSI     *CSIVolume     `json:",omitempty"`

	// Missing is set while the node of a directory volume does not find the directory; from level 5 on.
	Missing bool `json:",omitempty"`
	// NoBackup excludes it from off-site backups; from level 5 on.
	NoBackup bool `json:",omitempty"`
	// OtherCopies are the directories of a directory volume that nodes had after a restore, and that the restored state
	// did not list. They are never deleted automatically. From level 5 on.
	OtherCopies []DirectoryCopy `json:",omitempty"`
	// Sent is set while no task can start on the directory, because a move read it before the cluster was restored.
	// Chosen is the restore generation in which it was accepted nevertheless. From level 5 on.
	Sent   bool   `json:",omitempty"`
	Chosen uint64 `json:",omitempty"`

	// Unfilled is set while no job may use a new volume, because its first import is due. From level 6 on.
	Unfilled bool `json:",omitempty"`
	// Origin is the Origin, or else the Source, of the first request with Create that used it. From level 6 on.
	Origin string `json:",omitempty"`
	// Keep is set with Deleted if the nodes keep the data, so that the deletion can be undone. From level 8 on.
	Keep KeptData `json:",omitzero"`
	// HadOneWriter is set if the last deleted job that wrote to it did so without replicas. From level 8 on.
	HadOneWriter bool `json:",omitempty"`

	// Conversion is set while a directory becomes a pool volume, and Size is the directory's last measurement.
	// ConversionFailed prevents further automatic attempts. From level 8 on.
	Conversion       *VolumeConversion `json:",omitempty"`
	Size             *DirectorySize    `json:",omitempty"`
	ConversionFailed bool              `json:",omitempty"`
}

// Type returns the VolumeType constant for the storage that backs the volume.
func (v *Volume) Type() string {
	switch {
	case v.Pool != nil:
		return VolumeTypePool
	case v.Network != nil:
		return v.Network.Type
	case v.CSI != nil:
		return VolumeTypeCSI
	}
	return VolumeTypeCreated
}

// Remote reports whether the volume's data is outside the cluster's nodes.
func (v *Volume) Remote() bool { return v.Network != nil || v.CSI != nil }

// Key returns the key that identifies the volume in the cluster and on its node.
func (v *Volume) Key() string {
	if v.Scoped {
		return scopedVolumeKey(v.Namespace, v.Name)
	}
	return BareVolumeKey(v.Name)
}

// RequestedMB returns the larger of the volume's two capacity requests.
func (v *Volume) RequestedMB() int64 { return max(v.CapacityMinMB, v.CapacityMaxMB) }

// PoolMB returns the space that the volume reserves in a storage pool.
func (v *Volume) PoolMB() int64 {
	if v.Pool == nil {
		return 0
	}
	return v.Pool.CapacityMB
}

// VolumeDir is a directory on a node that holds or held a volume.
type VolumeDir struct {
	NodeID string
	Dir    string
}

// namedDirPrefix, followed by a node ID, is the Dir of a Docker volume.
const namedDirPrefix = "named:"

// Named reports whether the directory belongs to a Docker volume, which is located by the volume's key.
func (d VolumeDir) Named() bool { return d.Dir == namedDirPrefix+d.NodeID }

// VolumeCopy is the target directory and progress of a volume's creation or move.
type VolumeCopy struct {
	NodeID string
	Dir    string
	Copied int64 `json:",omitempty"` // bytes
	Total  int64 `json:",omitempty"`
	// Generation is the restore generation in which a move was started; from level 5 on.
	Generation uint64 `json:",omitempty"`
	// Undelete is set if Dir is among the node's deleted volumes, and must not be created empty; from level 8 on.
	Undelete bool `json:",omitempty"`
}

func volumeTable() tableSpec[Volume] {
	return tableSpec[Volume]{
		name: "volumes", key: (*Volume).Key,
		labels:  func(v *Volume) []string { return []string{volumeLabel(v.Name)} },
		backup:  backupPlain,
		indexes: func(v *Volume) (*uint64, *uint64) { return &v.CreateIndex, &v.ModifyIndex },
		commands: []commandKind{
			command[CreateVolume](), command[MoveVolume](), command[DeleteVolume](), command[TendVolume](),
			command[UpdateVolume](), command[ConvertVolume](), command[FailoverVolume](),
			command[ChangePoolVolumes](), command[ReportPoolVolumes](),
			command[UndeleteVolume](), command[ResumeVolume](), command[AdoptVolume](), command[NoteVolumeDir](),
			command[NoteDirectoryCopy](), command[NoteUnlistedCopy](), command[AdoptDirectory](),
			command[PutCSIVolume](), command[DeleteCSIVolume](), command[FinishCSIStep](), command[NoteCSISnapshot](),
			command[ClaimCSIVolume](), command[AdvanceCSIClaim](), command[DetachCSIVolume](),
			command[RequestConversion](), command[AdvanceConversion](), command[NoteDirectorySize](),
		},
		topic: TopicVolume, payload: func(v *Volume) EventPayload { return EventPayload{Volume: v.redacted()} },
		eventType: volumeEventType, times: volumeTimes,
		filterKeys: func(v *Volume) []string { return []string{v.NodeID} },
	}
}

// KeyVolumes returns the watch key that fires when any Volume changes.
func KeyVolumes() Key { return KeyTopic(TopicVolume) }

// Volume returns the created volume with a key, see VolumeKey.
func (s *Snapshot) Volume(key string) *Volume { return tableOf[Volume](s).get(key) }

// Volumes yields all created volumes, ordered by key.
func (s *Snapshot) Volumes() iter.Seq[*Volume] { return tableOf[Volume](s).all() }

// VolumesIndex returns a Raft index at or after the last change to a volume.
func (s *Snapshot) VolumesIndex() uint64 {
	return max(changedAt[Volume](s), changedAt[VolumeOwner](s), changedAt[VolumeRestore](s))
}

// VolumeUsers returns the allocations that use a volume. An allocation counts until its node confirms that it has
// stopped, or an operator declares the node lost.
func (s *Snapshot) VolumeUsers(v *Volume) (users []*Alloc) {
	if v.Remote() {
		return s.remoteUsers(v)
	}
	if s.awaitedByAllocs(v) {
		return s.VolumeUsersOn(v.Key(), v.Copy.NodeID)
	}
	return s.VolumeUsersOn(v.Key(), v.NodeID)
}

// volumeUse returns the request through which an allocation uses the volume with the given key.
func (s *Snapshot) volumeUse(a *Alloc, volume string) (r VolumeRequest, uses bool) {
	for _, r := range s.volumeRequests(a) {
		if s.volumeKeyOf(a, &r) == volume {
			return r, true
		}
	}
	return r, false
}

// HasVolume reports whether a node holds a volume, which prevents the node's garbage collection.
func (s *Snapshot) HasVolume(nodeID string) bool {
	for v := range s.Volumes() {
		if v.NodeID == nodeID || v.Pool != nil && v.Pool.Member(nodeID) != nil && v.Pool.Member(nodeID).HasData() {
			return true
		}
	}
	return slices.ContainsFunc(s.VolumeRestores(), func(r *VolumeRestore) bool {
		if r.Ended == 0 {
			return r.Origin == nodeID
		}
		return r.NodeID == nodeID && r.Origin != nodeID && s.Node(r.Origin) != nil // see RestoredNode
	})
}

// syncNodeVolumes updates the HostVolumes of n from the volume table. Blocked jobs are reevaluated when a node changes.
func (t *tx) syncNodeVolumes(n *Node) {
	offered := map[string]HostVolume{}
	for name, v := range n.HostVolumes {
		if !v.Made {
			offered[name] = v
		}
	}
	for v := range t.next.Volumes() {
		if v.NodeID != n.ID || v.Pool != nil {
			continue
		}
		host := HostVolume{Path: v.Path, Made: true}
		if old, has := n.HostVolumes[v.Key()]; has && t.next.meta.Level >= 5 {
			host.Hides = old.Hides || !old.Made
		}
		if v.Copy != nil {
			host.MovingTo = t.next.nodeName(v.Copy.NodeID)
		}
		offered[v.Key()] = host
	}
	n.HostVolumes = offered
	if len(offered) == 0 {
		n.HostVolumes = nil
	}
}

func (s *Snapshot) nodeName(id string) string {
	if n := s.Node(id); n != nil {
		return n.Name
	}
	return id
}

// putVolume stores a volume, or removes it once its deletion is complete, and updates the given nodes.
func (t *tx) putVolume(v *Volume, nodes ...string) {
	defer t.followVolume(t.next.Volume(v.Key()), v)

	if v.Deleted && len(v.Old) == 0 && (v.Pool == nil || len(v.Pool.Members) == 0) {
		tableOf[Volume](t.next).remove(t, v.Key())
		t.releaseKey(v.Key())
	} else {
		tableOf[Volume](t.next).put(t, v)
	}
	for _, id := range nodes {
		if old := t.next.Node(id); old != nil {
			n := *old
			t.syncNodeVolumes(&n)
			if !sameJSON(&n, old) {
				t.putNode(&n)
			}
		}
	}
}

// checkVolumeNode returns an error if a node does not exist or is not ready.
func (t *tx) checkVolumeNode(id string) error {
	switch n := t.next.Node(id); {
	case n == nil:
		return fmt.Errorf("node %q: %w", truncate(id, maxNameBytes), ErrNotFound)
	case n.Status != NodeStatusReady:
		return fmt.Errorf("node %s is %s: %w", n.Name, n.Status, ErrConflict)
	}
	return nil
}

// volumeEventType distinguishes the changes of a pool volume's primary from other changes of a volume.
func volumeEventType(before, after *Volume) string {
	switch {
	case after == nil:
		return EventVolumeDeleted
	case before == nil || before.Pool == nil || after.Pool == nil || !before.Pool.Created ||
		before.Pool.Generation == after.Pool.Generation:
		return EventVolumeUpserted
	case before.Pool.LastFailover != after.Pool.LastFailover:
		return EventVolumeFailover
	}
	return EventVolumeMoved
}

// volumeTimes returns the cluster times in a volume.
func volumeTimes(v *Volume) (times []int64) {
	if v.CSI != nil {
		for i := range v.CSI.Claims {
			times = append(times, v.CSI.Claims[i].ForcedAt)
		}
		return times
	}
	if v.Pool == nil || v.Pool.Primary() == nil {
		return nil
	}
	return []int64{v.Pool.Primary().MissingSince}
}
