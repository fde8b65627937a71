package state

import (
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

// UpdateVolume grows a pool volume or replaces its policy. Backup also applies to directories.
type UpdateVolume struct {
	RequestID  string
	Name       string        // the volume's key
	CapacityMB int64         `json:",omitempty"` // 0 keeps the capacity
	Policy     *VolumePolicy `json:",omitempty"` // nil keeps the policy
	Time       int64

	Backup *bool `json:",omitempty"` // from level 5 on
}

func (c UpdateVolume) info() commandInfo {
	level := policyLevel(c.Policy)
	if c.Backup != nil {
		level = max(level, feature.Backups)
	}
	return commandInfo{kind: "UpdateVolume", level: level, at: c.Time, request: c.RequestID, object: "volume " + c.Name}
}

// FailoverVolume makes a replica the primary of a pool volume whose primary is unavailable, at an operator's request.
// The writes that were not replicated are lost. From level 5 on, the volumes of Snapshot.FailsOverWith follow it.
type FailoverVolume struct {
	RequestID string
	Name      string // the volume's key
	NodeID    string `json:",omitempty"` // "" for the most recent verified replica
	Time      int64
}

func (c FailoverVolume) info() commandInfo {
	return commandInfo{kind: "FailoverVolume", level: feature.PoolVolumes, at: c.Time, request: c.RequestID,
		object: "volume " + c.Name}
}

// Operations of ChangePoolVolumes.
const (
	PoolAddReplica = "add-replica" // NodeID becomes a replica
	PoolRelease    = "release"     // NodeID stops being a replica, and deletes its data if that is safe
	PoolForget     = "forget"      // NodeID, which has left the cluster, is no longer a member
	PoolStartMove  = "start-move"  // to NodeID, with Reason as the cause
	PoolCancelMove = "cancel-move" // because of Reason
	PoolFreeze     = "freeze"      // the move enters MoveStopping
	PoolSeal       = "seal"        // the move enters MoveSealing
	PoolSwitch     = "switch"      // the move completes
	PoolFailOver   = "failover"    // to the replica on NodeID
	PoolRelocate   = "relocate"    // a volume that was never created is assigned to NodeID
	PoolFence      = "fence"       // the allocations on a primary that has lost an image stop; from level 5 on
)

// ChangePoolVolumes applies one decision of the leader to all of some volumes or to none, so that the volumes of an
// allocation stay together. The result is a ChangePoolVolumesResult.
type ChangePoolVolumes struct {
	Term    uint64
	Op      string
	Volumes []VolumeRef
	NodeID  string `json:",omitempty"`
	Reason  string `json:",omitempty"`
	Time    int64
}

// VolumeRef identifies the state of a volume on which a decision is based.
type VolumeRef struct {
	Key         string
	ModifyIndex uint64
}

// ChangePoolVolumesResult is the result of ChangePoolVolumes.
type ChangePoolVolumesResult struct {
	Rejected string // why nothing was changed, or ""
}

func (c ChangePoolVolumes) info() commandInfo {
	level := feature.PoolVolumes
	if c.Op == PoolFence {
		level = feature.PoolCopies
	}
	return commandInfo{kind: "ChangePoolVolumes", level: level, at: c.Time, leader: true, term: c.Term}
}

// ReportPoolVolumes records what a node has of some pool volumes.
type ReportPoolVolumes struct {
	Term    uint64
	NodeID  string
	Reports []PoolReport
	Time    int64
}

func (c ReportPoolVolumes) info() commandInfo {
	return commandInfo{kind: "ReportPoolVolumes", level: feature.PoolVolumes, at: c.Time, leader: true, term: c.Term}
}

func volumeError(action, key string) func(error) error {
	return func(err error) error {
		return fmt.Errorf("%s volume %q: %w", action, truncate(volumeName(key), maxNameBytes), err)
	}
}

func validatePoolSettings(fail func(error) error, capacityMB *int64, policy *VolumePolicy) error {
	var errs []error
	check := validation{errs: &errs}
	if capacityMB != nil {
		check.poolCapacity("capacity", *capacityMB)
	}
	if policy != nil {
		check.poolPolicy("", policy)
	}
	if len(errs) > 0 {
		return fail(fmt.Errorf("%w: %w", errors.Join(errs...), ErrInvalid))
	}
	return nil
}

func (c UpdateVolume) validate() error {
	if c.CapacityMB == 0 {
		return validatePoolSettings(volumeError("update", c.Name), nil, c.Policy)
	}
	return validatePoolSettings(volumeError("update", c.Name), &c.CapacityMB, c.Policy)
}

func (t *tx) poolStep() poolvolume.Step {
	return poolvolume.Step{Index: t.index, Time: t.now, Date: t.next.Date(t.now)}
}

// editPool returns a copy of a pool volume that may be modified.
func editPool(old *Volume) *Volume {
	v := *old
	v.Pool = old.Pool.Clone()
	return &v
}

// putPoolVolume stores a pool volume with the node of its primary, and stops the allocations that must let go of it.
// Their descriptions are stored, so the wording must not change.
func (t *tx) putPoolVolume(v *Volume) {
	primary := ""
	if m := v.Pool.Primary(); m != nil {
		primary = m.NodeID
	}
	switch {
	case v.Pool.Frozen():
		t.stopForCopy(v, fmt.Sprintf("volume %q is moving to node %s", v.Name, t.next.nodeName(v.Pool.Move.To)))
	case primary != v.NodeID && primary != "":
		t.stopPrimaryUsers(v, fmt.Sprintf("volume %q failed over to node %s", v.Name, t.next.nodeName(primary)))
	}
	v.NodeID = primary
	t.putVolume(v)
}

// poolVolume returns a pool volume that is not being deleted.
func (t *tx) poolVolume(key string) (*Volume, error) {
	switch v := t.next.Volume(key); {
	case v == nil || v.Deleted:
		return nil, ErrNotFound
	case v.Pool == nil:
		return nil, fmt.Errorf("it is not a pool volume; a directory can be converted with `drover volume convert`: %w",
			ErrConflict)
	default:
		return v, nil
	}
}

// changePoolVolume applies a user's change to a copy of a pool volume, and stores it.
func (t *tx) changePoolVolume(key string, fail func(error) error, change func(*Volume) error) (any, error) {
	old, err := t.poolVolume(key)
	if err != nil {
		return nil, fail(err)
	}
	v := editPool(old)
	if err := change(v); err != nil {
		return nil, fail(err)
	}
	t.putPoolVolume(v)
	return Done{Index: t.index}, nil
}

// initPoolVolume assigns a new volume to the node that its Copy names.
func (t *tx) initPoolVolume(v *Volume) error {
	p := v.Pool
	if !validPoolID(p.ID) || p.CapacityMB <= 0 || p.CapacityMB > maxVolumeMB {
		return fmt.Errorf("the ID or the capacity is invalid: %w", ErrInvalid)
	}
	for other := range t.next.PoolVolumes() {
		if other.Pool.ID == p.ID {
			return fmt.Errorf("another volume has the ID %s: %w", p.ID, ErrConflict)
		}
	}
	if len(t.next.VolumeOwner(v.Key()).Nodes) > 0 && v.Dir == "" {
		return fmt.Errorf("containers have created a volume of this name, and a pool volume would hide its data; "+
			"convert it with `drover volume convert`, or delete it: %w", ErrConflict)
	}
	v.NodeID, v.Copy = v.Copy.NodeID, nil
	v.Pool = poolvolume.New(p.ID, p.CapacityMB, p.Policy, v.NodeID, t.poolStep())
	v.Pool.Grows = p.Grows && t.next.meta.Level >= feature.GrowingVolumes
	if p.Adopted { // the image has its space already, and only a volume can be deleted to free it
		return nil
	}
	v.Pool.ImageFound = t.next.awaitsImage(v.Key())
	return t.next.checkPoolCapacity(v.NodeID, p.CapacityMB)
}

func (t *tx) checkQuotaGrowth(old, v *Volume) error {
	if trouble := t.next.VolumeQuotaTrouble(v.Namespace, v.QuotaMB()-old.QuotaMB()); trouble != nil {
		return fmt.Errorf("%s; %s: %w", trouble.Text, trouble.Remedy, ErrConflict)
	}
	return nil
}

func (c UpdateVolume) apply(t *tx) (any, error) {
	if c.Backup != nil {
		if err := t.setBackup(c.Name, *c.Backup); err != nil {
			return nil, volumeError("update", c.Name)(err)
		}
		if c.CapacityMB == 0 && c.Policy == nil {
			return Done{Index: t.index}, nil
		}
	}

	v, err := t.poolVolume(c.Name)
	if err == nil {
		capacity, policy := v.Pool.CapacityMB, v.Pool.Policy
		if c.CapacityMB != 0 {
			capacity = c.CapacityMB
		}
		if c.Policy != nil {
			policy = *c.Policy
		}
		err = t.updatePoolVolume(v, capacity, policy)
	}
	if err != nil {
		return nil, volumeError("update", c.Name)(err)
	}

	if c.CapacityMB != 0 {
		t.setGrows(c.Name, false)
	}
	return Done{Index: t.index}, nil
}

func (t *tx) updatePoolVolume(old *Volume, capacityMB int64, policy VolumePolicy) error {
	growth := capacityMB - old.Pool.CapacityMB
	if growth < 0 {
		return fmt.Errorf("it has %d MiB and cannot shrink to %d MiB; export it and import it into a smaller "+
			"volume: %w",
			old.Pool.CapacityMB, capacityMB, ErrConflict)
	}
	for _, m := range old.Pool.Members {
		if growth > 0 && m.Active() && t.next.Node(m.NodeID) != nil {
			if err := t.next.checkPoolCapacity(m.NodeID, growth); err != nil {
				return fmt.Errorf("cannot grow it by %d MiB: %w", growth, err)
			}
		}
	}
	v := editPool(old)
	v.Pool.CapacityMB, v.Pool.Policy = capacityMB, policy
	if err := t.checkQuotaGrowth(old, v); err != nil {
		return err
	}
	if !sameJSON(v, old) {
		t.putPoolVolume(v)
	}
	return nil
}

// checkNewMember returns an error unless a node is ready and has, or can reserve, the capacity of the volumes.
func (t *tx) checkNewMember(nodeID string, volumes ...*Volume) error {
	var mb int64
	for _, v := range volumes {
		if v.Pool.Member(nodeID) == nil {
			mb += v.Pool.CapacityMB
		}
	}
	if err := t.checkVolumeNode(nodeID); err != nil || mb == 0 {
		return err
	}
	return t.next.checkPoolCapacity(nodeID, mb)
}

// movePoolVolume starts a move at a user's request, or cancels one.
func (t *tx) movePoolVolume(v *Volume, nodeID string) error {
	if nodeID == v.NodeID {
		poolvolume.EndMove(v.Pool, "canceled by a user", t.poolStep())
		return nil
	}
	if err := t.checkNewMember(nodeID, v); err != nil {
		return err
	}
	if n := t.next.Node(nodeID); n.Eligibility != NodeEligible {
		return fmt.Errorf("node %s is ineligible for scheduling, so no job could use the volume there: %w", n.Name,
			ErrConflict)
	}
	return t.startMove(v, nodeID, MoveByUser)
}

func (t *tx) startMove(v *Volume, nodeID, cause string) error {
	switch fault := t.next.PrimaryFault(v); {
	case fault != "":
		return fmt.Errorf("cannot read the volume's data: %s; see `drover volume failover`: %w", fault, ErrConflict)
	case !v.Pool.Created:
		return fmt.Errorf("the volume has not been created yet: %w", ErrConflict)
	case nodeID == v.NodeID:
		return fmt.Errorf("the volume is on that node: %w", ErrConflict)
	case t.next.RestoreOf(v.Key()) != nil:
		return t.next.checkNoSnapshotRestore(v.Key())
	}
	poolvolume.StartMove(v.Pool, nodeID, cause, t.poolStep())
	return nil
}

func (c ChangePoolVolumes) apply(t *tx) (any, error) {
	var volumes []*Volume
	for _, ref := range c.Volumes {
		v := t.next.Volume(ref.Key)
		if v == nil || v.Pool == nil || v.ModifyIndex != ref.ModifyIndex || v.Deleted && c.Op != PoolForget {
			return ChangePoolVolumesResult{Rejected: fmt.Sprintf("volume %q was modified", ref.Key)}, nil
		}
		volumes = append(volumes, editPool(v))
	}
	if slices.Contains([]string{PoolAddReplica, PoolStartMove, PoolRelocate}, c.Op) {
		if err := t.checkNewMember(c.NodeID, volumes...); err != nil {
			return ChangePoolVolumesResult{Rejected: err.Error()}, nil
		}
	}
	if err := c.checkFailover(t, volumes); err != nil {
		return ChangePoolVolumesResult{Rejected: err.Error()}, nil
	}
	for _, v := range volumes {
		err := c.check(t, v)
		if err == nil {
			err = c.change(t, v)
		}
		if err != nil {
			return ChangePoolVolumesResult{Rejected: fmt.Sprintf("volume %q: %v", v.Key(), err)}, nil
		}
	}
	for _, v := range volumes {
		if c.Op == PoolFence {
			t.stopPrimaryUsers(v, "a volume has failed on this node")
		}
		t.putPoolVolume(v)
	}
	return ChangePoolVolumesResult{}, nil
}

// check tests the preconditions that involve nodes and allocations, which may have changed since the leader decided.
func (c ChangePoolVolumes) check(t *tx, v *Volume) error {
	s := t.next
	switch c.Op {
	case PoolRelease:
		if s.PrimaryFault(v) != "" {
			return errors.New("the primary is unavailable")
		}
	case PoolForget:
		if n := s.Node(c.NodeID); n != nil && !n.Removed() || c.NodeID == v.NodeID {
			return errors.New("the node is the primary or in the cluster")
		}
	case PoolSeal, PoolSwitch:
		if len(s.PrimaryUsers(v)) > 0 || v.Pool.Move == nil {
			return errors.New("the volume is in use or not moving")
		}
		return t.checkVolumeNode(v.Pool.Move.To)
	}
	return nil
}

func (c ChangePoolVolumes) change(t *tx, v *Volume) error {
	p, at := v.Pool, t.poolStep()
	switch c.Op {
	case PoolAddReplica:
		if c.NodeID == v.NodeID {
			return errors.New("the node is the primary")
		}
		poolvolume.Assign(p, c.NodeID, PoolReplica, at)
	case PoolRelease:
		return poolvolume.Release(p, c.NodeID, len(t.next.VolumeUsersOn(v.Key(), c.NodeID)) > 0, at)
	case PoolForget:
		if p.Move != nil && p.Move.To == c.NodeID {
			poolvolume.EndMove(p, "the target node was removed", at)
		}
		poolvolume.Forget(p, func(m PoolMember) bool { return m.NodeID == c.NodeID })
	case PoolStartMove:
		return t.startMove(v, c.NodeID, c.Reason)
	case PoolCancelMove:
		poolvolume.EndMove(p, truncate(c.Reason, maxTextBytes), at)
	case PoolFreeze:
		return poolvolume.Freeze(p, at)
	case PoolSeal:
		return poolvolume.Seal(p, at)
	case PoolSwitch:
		return poolvolume.Switch(p, at)
	case PoolFailOver:
		return t.failOver(v, c.NodeID, false)
	case PoolFence: // changes only allocations
	case PoolRelocate:
		if v.Dir != "" {
			return errors.New("the volume is being converted")
		}
		return poolvolume.Relocate(p, c.NodeID, at)
	default:
		return fmt.Errorf("unknown operation %q", truncate(c.Op, maxNameBytes))
	}
	return nil
}

func (c ReportPoolVolumes) apply(t *tx) (any, error) {
	for i := range c.Reports {
		r := &c.Reports[i]
		t.noteForeignImage(r)
		old := t.next.Volume(r.Key)
		adopts := t.next.AdoptsImage(r)
		if old == nil || old.Pool == nil || old.Pool.ID != r.ID && !adopts || t.next.Node(c.NodeID) == nil {
			continue
		}
		v := editPool(old)
		if adopts {
			poolvolume.Adopt(v.Pool, r, t.poolStep())
		}
		poolvolume.Record(v.Pool, c.NodeID, r, t.poolStep())
		t.noteCopyFaults(old, v)
		t.orphanNewerImages(v)
		switch primary := v.Pool.Primary(); {
		case v.Dir != "" && v.Pool.Created:
			v.dropDirectory()
		case v.Dir != "" && primary.Status.Problem != "":
			v.Pool, v.Problem = nil, primary.Status.Problem
			t.putVolume(v, v.NodeID)
			continue
		}
		if !sameJSON(v, old) {
			t.putPoolVolume(v)
		}
	}
	return Done{Index: t.index}, nil
}
