package state

import (
	"fmt"
	"iter"
)

// Volume is a directory that an agent made for data, on the word of an operator. There is one of its key in the
// cluster, on one node: while it is copied to another it belongs to the old one. From level 3 on.
type Volume struct {
	Name        string
	NodeID      string      `json:",omitempty"` // that has it; "" until it is made
	Path        string      `json:",omitempty"` // there
	Capacity    int64       `json:",omitempty"` // bytes of the file system that it is on
	AccessModes []string    `json:",omitempty"` // that jobs may ask for; empty for any
	Mode        string      `json:",omitempty"` // of the directory when it is made: "0750"
	UID         int         `json:",omitempty"` // its owner then
	GID         int         `json:",omitempty"`
	Dir         string      `json:",omitempty"` // that holds it, by a name that no other has
	Copy        *VolumeCopy `json:",omitempty"` // that is being made: the first, or one on another node
	Old         []VolumeDir `json:",omitempty"` // what is to be removed
	Deleted     bool        `json:",omitempty"` // it goes with the last of them
	Problem     string      `json:",omitempty"` // why the last copy was not made
	CreateIndex uint64
	ModifyIndex uint64

	Namespace string `json:",omitempty"` // that owns it; from level 4 on
	// The size that was requested for it, which counts against the namespace's quota; from level 4 on.
	CapacityMinMB int64 `json:",omitempty"`
	CapacityMaxMB int64 `json:",omitempty"`
	// Scoped is set if its key includes the namespace, see VolumeOwner; from level 4 on.
	Scoped bool `json:",omitempty"`
}

// Key identifies the volume in the cluster and on its node.
func (v *Volume) Key() string {
	if v.Scoped {
		return v.Namespace + "/" + v.Name
	}
	return v.Name
}

// RequestedMB is the capacity that the volume counts for: the larger of its two requests.
func (v *Volume) RequestedMB() int64 { return max(v.CapacityMinMB, v.CapacityMaxMB) }

// VolumeDir is a directory of a node that holds a volume, or did.
type VolumeDir struct {
	NodeID string
	Dir    string
}

// namedDirPrefix begins the Dir of a volume that containers have created; the ID of its node follows.
const namedDirPrefix = "named:"

// Named reports whether containers created the directory, so that the volume's key locates it.
func (d VolumeDir) Named() bool { return d.Dir == namedDirPrefix+d.NodeID }

// VolumeCopy is a directory that is to hold a volume.
type VolumeCopy struct {
	NodeID string
	Dir    string
	Copied int64 `json:",omitempty"` // bytes
	Total  int64 `json:",omitempty"`
}

func volumeTable() tableSpec[Volume] {
	return tableSpec[Volume]{
		name: "volumes", key: (*Volume).Key,
		indexes: func(v *Volume) (*uint64, *uint64) { return &v.CreateIndex, &v.ModifyIndex },
		commands: []commandKind{
			command[CreateVolume](), command[MoveVolume](), command[DeleteVolume](), command[TendVolume](),
		},
		topic: TopicVolume, payload: func(v *Volume) EventPayload { return EventPayload{Volume: v} },
		filterKeys: func(v *Volume) []string { return []string{v.NodeID} },
	}
}

// KeyVolumes changes with every volume that operators made.
func KeyVolumes() Key { return KeyTopic(TopicVolume) }

// Volume returns the created volume with a key, see VolumeKey.
func (s *Snapshot) Volume(key string) *Volume { return tableOf[Volume](s).get(key) }

// Volumes yields them in order of their keys.
func (s *Snapshot) Volumes() iter.Seq[*Volume] { return tableOf[Volume](s).all() }

// VolumesIndex is the Raft index at which one last changed, or a later one.
func (s *Snapshot) VolumesIndex() uint64 { return max(changedAt[Volume](s), changedAt[VolumeOwner](s)) }

// VolumeUsers are the allocations that hold a volume: until their node confirms that they have stopped, or an
// operator declares it lost.
func (s *Snapshot) VolumeUsers(v *Volume) (users []*Alloc) { return s.VolumeUsersOn(v.Key(), v.NodeID) }

// use finds how an allocation uses a volume of its node.
func (s *Snapshot) use(a *Alloc, volume string) (r VolumeRequest, uses bool) {
	for _, r := range s.volumeRequests(a) {
		if s.keyOf(a, &r) == volume {
			return r, true
		}
	}
	return r, false
}

// HasVolume reports whether a node is known to have a volume, which keeps its row.
func (s *Snapshot) HasVolume(nodeID string) bool {
	for v := range s.Volumes() {
		if v.NodeID == nodeID {
			return true
		}
	}
	return false
}

// offerVolumes tells a node's row which volumes it has: jobs that wait for one look at nodes that change.
func (t *tx) offerVolumes(n *Node) {
	offered := map[string]HostVolume{}
	for name, v := range n.HostVolumes {
		if !v.Made {
			offered[name] = v
		}
	}
	for v := range t.next.Volumes() {
		if v.NodeID != n.ID {
			continue
		}
		exists := HostVolume{Path: v.Path, Made: true}
		if v.Copy != nil {
			exists.MovingTo = t.next.nodeName(v.Copy.NodeID)
		}
		offered[v.Key()] = exists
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

// putVolume stores a volume, or removes one of which nothing is left, and tells the nodes that have or had it.
func (t *tx) putVolume(v *Volume, nodes ...string) {
	if v.Deleted && len(v.Old) == 0 {
		tableOf[Volume](t.next).remove(t, v.Key())
		t.releaseKey(v.Key())
	} else {
		tableOf[Volume](t.next).put(t, v)
	}
	for _, id := range nodes {
		if old := t.next.Node(id); old != nil {
			n := *old
			t.offerVolumes(&n)
			if !sameJSON(&n, old) {
				t.putNode(&n)
			}
		}
	}
}

// checkVolumeNode says why a node cannot be given a volume.
func (t *tx) checkVolumeNode(id string) error {
	switch n := t.next.Node(id); {
	case n == nil:
		return fmt.Errorf("there is no node %q: %w", truncate(id, maxNameBytes), ErrNotFound)
	case n.Status != NodeStatusReady:
		return fmt.Errorf("node %s is %s: %w", n.Name, n.Status, ErrConflict)
	}
	return nil
}
