package poolvolume

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Roles of a node for a pool volume.
const (
	RolePrimary = "primary" // holds the image that tasks write to
	RoleReplica = "replica" // pulls changes from the primary
	// RoleRetained keeps what the node has and replicates nothing, because it has snapshots that the primary lacks.
	RoleRetained = "retained"
	RoleRemoved  = "removed" // deletes its data
)

// Phases of a move, in order.
const (
	MoveSyncing  = "syncing"  // the target catches up while tasks run
	MoveStopping = "stopping" // the volume's allocations are being stopped
	MoveSealing  = "sealing"  // the primary takes a final snapshot, and the target fetches it
)

// Causes of a move.
const (
	MoveByUser  = "user"
	MoveByDrain = "drain"
	MoveFollows = "group" // another volume of the same allocation is moving
	MoveToFit   = "fit"   // the allocation does not fit on the node that the volume failed over to
)

// Reasons why a volume cannot grow.
const (
	RefusedByPool    = "pool"    // the primary's storage pool is full
	RefusedByCeiling = "ceiling" // the quota or the pool of a replica has no room
	RefusedByError   = "error"   // see PoolStatus.Problem
)

// MaxGrownMB is the largest capacity that a node can give a volume.
const MaxGrownMB = 64 << 20

// PoolVolume describes a volume that is a file system image in a node's storage pool.
type PoolVolume struct {
	ID         string // never reused; usable as a file name
	Generation uint64 // starts at 1, or at 0 after Adopt, and grows with every change of the primary
	CapacityMB int64  // MiB
	Policy     VolumePolicy
	// Created is set once the primary has reported the image. From then on, no node makes an empty one.
	Created bool `json:",omitempty"`

	Members      []PoolMember  `json:",omitempty"` // the primary, the replicas and the nodes that still have data
	Move         *PoolMove     `json:",omitempty"` // in progress
	LastMove     *PoolMove     `json:",omitempty"` // completed, failed or canceled
	LastFailover *PoolFailover `json:",omitempty"`

	// ImageFound suspends the creation, because a node has an image of the same name from another cluster.
	// From level 5 on.
	ImageFound bool `json:",omitempty"`
	// Adopted is set if the volume was made from an orphaned image. From level 5 on.
	Adopted bool `json:",omitempty"`
	// Grows is set if no capacity was stated. The primary then grows the image as it fills, and CapacityMB follows.
	// From level 8 on.
	Grows bool `json:",omitempty"`
}

// PoolMember is a node that has or should have data of a pool volume.
type PoolMember struct {
	NodeID string
	Role   string // a Role constant
	Epoch  uint64 // Raft index at which the role was assigned, or the primary was sealed or unsealed
	// KeepAs is set for a former primary after a failover, until it has saved its image as the snapshot of this name.
	KeepAs string `json:",omitempty"`

	Status       PoolStatus // the node's latest report
	AsOf         int64      `json:",omitempty"` // a replica has all writes from before this date; 0 if unknown
	Lagging      bool       `json:",omitempty"` // the replica was older than VolumePolicy.MaxLag when it last reported
	MissingSince int64      `json:",omitempty"` // cluster time at which the primary first reported its image lost
	// FailingSince is the date since which a replica has reported a problem. From level 5 on.
	FailingSince int64 `json:",omitempty"`
	// Outdated is the date at which the volume was restored from a backup, until this copy has it. From level 5 on.
	Outdated int64 `json:",omitempty"`
}

// PoolStatus is what a node has of a pool volume.
type PoolStatus struct {
	Epoch uint64 `json:",omitempty"` // of the assignment that the node has acted on
	// Generation is that of the data: a primary's own, or that of the primary from which a replica last pulled. It is 0
	// if the node has no image.
	Generation uint64 `json:",omitempty"`
	// Ready means that a primary can mount its image, or that a replica has a complete, verified and synced one.
	Ready    bool `json:",omitempty"`
	Missing  bool `json:",omitempty"` // the primary of a created volume has no image, and so none is mounted
	Conflict bool `json:",omitempty"` // Generation is higher than the assignment's, so the node changes nothing
	Live     bool `json:",omitempty"` // with Conflict or without an assignment: it was the primary of Generation
	Removed  bool `json:",omitempty"` // the node has deleted its data
	// Snapshot identifies the contents of a replica. A primary sets it only while it is sealed, to its final snapshot.
	Snapshot string `json:",omitempty"`
	CaughtUp bool   `json:",omitempty"` // the target of a move is as close to the primary as it will get
	// Keeps names the snapshots that must not be deleted automatically and that the primary lacks. Only other nodes
	// report it.
	Keeps []string `json:",omitempty"`

	CapacityMB int64  `json:",omitempty"` // current size of the image
	UsedMB     int64  `json:",omitempty"` // used space of its file system, on the primary
	Full       bool   `json:",omitempty"` // that file system has almost no free space or inodes
	Copied     int64  `json:",omitempty"` // bytes of the transfer in progress
	Total      int64  `json:",omitempty"`
	Problem    string `json:",omitempty"` // why the last attempt to carry out the assignment failed

	// The remaining fields are stored from level 5 on.
	DiskFailed   bool   `json:",omitempty"` // the pool's disk returns errors or hangs; tasks may still be running
	Damaged      bool   `json:",omitempty"` // the primary's file system has errors, which the node tries to repair
	Unrepairable bool   `json:",omitempty"` // with Damaged: that has failed
	Repaired     string `json:",omitempty"` // the primary's snapshot from before the last repair, until it is deleted
	Mismatch     bool   `json:",omitempty"` // the replica's blocks differ from the primary's; either may be damaged
	// Unit has the sorted IDs of the volumes that were last written together, including this one, if there are several.
	Unit []string `json:",omitempty"`

	NearlyFull bool `json:",omitempty"` // 90% of the space that files can have is used
	// SnapshotsMB is the space that its manual and lost snapshots reserve on the node.
	SnapshotsMB int64 `json:",omitempty"`

	// The remaining fields are stored from level 8 on.
	Grows bool `json:",omitempty"` // PoolVolume.Grows, as the node has stored it with the image
	// GrowthRefused is a Refused constant while the primary should grow the volume and cannot.
	GrowthRefused string `json:",omitempty"`
	// HaltedFor names the snapshot of an update for which the primary has stopped the volume's tasks, because the pool
	// has no space for more changes. From level 8 on.
	HaltedFor string `json:",omitempty"`
	// AtRisk names the snapshot of a job's latest update while the primary's pool is short of space and may delete it.
	AtRisk string `json:",omitempty"`
	// Reclaimed has the IDs of the snapshots of updates that the primary lacks because its pool needed their space.
	Reclaimed []string `json:",omitempty"`
}

// PoolMove is a planned change of the primary node, which loses no data.
type PoolMove struct {
	From, To string // node IDs
	Cause    string // a MoveBy constant or MoveFollows
	Phase    string // a Move phase; in LastMove, the last one reached
	Started  int64
	Stopped  int64  `json:",omitempty"` // when the allocations were told to stop
	Sealed   int64  `json:",omitempty"` // when the last allocation had stopped
	Ended    int64  `json:",omitempty"`
	Problem  string `json:",omitempty"` // why the move did not complete
}

// PoolFailover records a change of the primary node without the former primary's cooperation.
type PoolFailover struct {
	From, To string // node IDs
	Time     int64
	Manual   bool `json:",omitempty"`
	// The writes between LostFrom and LostUntil are not in the volume. LostFrom is 0 if the replica's age was unknown.
	LostFrom  int64  `json:",omitempty"`
	LostUntil int64  `json:",omitempty"`
	Snapshot  string `json:",omitempty"` // the former primary keeps those writes under this name, if it returns
	// Resumed means that the node had a primary's own image instead of a replica. From level 5 on.
	Resumed bool `json:",omitempty"`
	// Followed means that an operator failed over another volume of the same allocation. From level 5 on.
	Followed bool `json:",omitempty"`
}

// Loss returns an upper bound of the period whose writes were lost. known is false if there is none.
func (f *PoolFailover) Loss() (loss time.Duration, known bool) {
	return time.Duration(max(0, f.LostUntil-f.LostFrom)), f.LostFrom != 0
}

// Clone returns a copy that the transitions may modify.
func (p *PoolVolume) Clone() *PoolVolume {
	c := *p
	c.Members = slices.Clone(p.Members)
	if p.Move != nil {
		c.Move = new(*p.Move)
	}
	return &c
}

// Member returns the member on a node, or nil.
func (p *PoolVolume) Member(nodeID string) *PoolMember {
	return p.find(func(m *PoolMember) bool { return m.NodeID == nodeID })
}

// Primary returns the primary, or nil if the volume is being deleted.
func (p *PoolVolume) Primary() *PoolMember {
	return p.find(func(m *PoolMember) bool { return m.Role == RolePrimary })
}

func (p *PoolVolume) find(match func(*PoolMember) bool) *PoolMember {
	for i := range p.Members {
		if match(&p.Members[i]) {
			return &p.Members[i]
		}
	}
	return nil
}

// Replicas returns the members with RoleReplica, whether or not they have data yet.
func (p *PoolVolume) Replicas() (replicas []*PoolMember) {
	for i := range p.Members {
		if p.Members[i].Role == RoleReplica {
			replicas = append(replicas, &p.Members[i])
		}
	}
	return replicas
}

// Successor returns the member with the most recent of the data that the cluster does not know of, or nil.
func (p *PoolVolume) Successor() (newest *PoolMember) {
	for i := range p.Members {
		m := &p.Members[i]
		ahead := m.Status.Conflict && m.Status.Generation > p.Generation // a failover outdates the report
		if ahead && (newest == nil || m.Status.Generation > newest.Status.Generation ||
			m.Status.Generation == newest.Status.Generation && m.Status.Live) {
			newest = m
		}
	}
	return newest
}

// HasPrimaryImage reports whether a member has the image of the latest known primary without having that role. That
// happens after a restore of the cluster, and when a reinstalled node joins with its pool intact.
func (p *PoolVolume) HasPrimaryImage(m *PoolMember) bool {
	if newest := p.Successor(); newest != nil {
		return m == newest && m.Status.Live
	}

	// A node that gives up a live image names the snapshot after the generation.
	saved := slices.ContainsFunc(m.Status.Keeps, func(name string) bool {
		return strings.HasPrefix(name, "lost-") && strings.HasSuffix(name, fmt.Sprint("-", p.Generation))
	})
	return saved && m.Role == RoleRetained && m.Status.Generation == p.Generation
}

// WrittenWith returns the IDs of the volumes that were last written together with this one, possibly repeated.
func (p *PoolVolume) WrittenWith() (ids []string) {
	if m := p.Primary(); m != nil && p.Current(m) {
		return m.Status.Unit
	}
	for _, m := range p.Members {
		ids = append(ids, m.Status.Unit...)
	}
	return ids
}

// ImageLost reports whether the node has no image, or one that it cannot use again without an operator.
func (s *PoolStatus) ImageLost() bool { return s.Missing || s.DiskFailed || s.Unrepairable }

// Frozen reports whether a move has reached a phase in which no allocation may use the primary's image.
func (p *PoolVolume) Frozen() bool { return p.Move != nil && p.Move.Phase != MoveSyncing }

// Sealing reports whether the primary must be sealed.
func (p *PoolVolume) Sealing() bool { return p.Move != nil && p.Move.Phase == MoveSealing }

// FinalSnapshot returns the snapshot with which the primary has sealed its image for the current move, or "".
func (p *PoolVolume) FinalSnapshot() string {
	if m := p.Primary(); p.Sealing() && m.Confirmed() && m.Verified() {
		return m.Status.Snapshot
	}
	return ""
}

// Transferred reports whether the target of the move holds the primary's final snapshot.
func (p *PoolVolume) Transferred() bool {
	final := p.FinalSnapshot()
	if final == "" {
		return false
	}
	target := p.Member(p.Move.To)
	return p.Current(target) && target.Status.Snapshot == final
}

// Current reports whether a member has confirmed its role and holds verified data of the current generation.
func (p *PoolVolume) Current(m *PoolMember) bool {
	return m.Confirmed() && m.Verified() && m.Status.Generation == p.Generation
}

// Confirmed reports whether the node has acted on its current assignment.
func (m *PoolMember) Confirmed() bool { return m.Status.Epoch == m.Epoch }

// Verified reports whether the node is a primary or a replica with an image that can be relied on.
func (m *PoolMember) Verified() bool {
	return m.Active() && m.Status.Ready && m.HasData() && !m.Status.Conflict && m.Outdated == 0
}

// Active reports whether the node is the primary or a replica.
func (m *PoolMember) Active() bool { return m.Role == RolePrimary || m.Role == RoleReplica }

// HasData reports whether the node had an image when it last reported, and has not been told to delete it.
func (m *PoolMember) HasData() bool {
	return m.Role != RoleRemoved && m.Status.Generation > 0 && !m.Status.Missing
}

// HasUniqueData reports whether the node may have data that the primary lacks.
func (m *PoolMember) HasUniqueData() bool {
	return m.KeepAs != "" || len(m.Status.Keeps) > 0 || m.Status.Conflict
}

// Newer reports whether a member's data is more recent than another's.
func (m *PoolMember) Newer(o *PoolMember) bool {
	if m.Status.Generation != o.Status.Generation {
		return m.Status.Generation > o.Status.Generation
	}
	return m.AsOf > o.AsOf
}
