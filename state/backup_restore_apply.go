package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

// restoreHistory is for how long a restore that has ended is kept at least.
const restoreHistory = 24 * time.Hour

// StartRestore restores an unused volume from a backup. A volume that does not exist is created.
type StartRestore struct {
	RequestID string
	Namespace string
	Name      string
	Copy      bool `json:",omitempty"` // the volume must not exist
	Backup    string
	From      BackupVolume
	Time      int64
}

func (c StartRestore) info() commandInfo {
	return commandInfo{kind: "StartRestore", level: feature.Backups, at: c.Time, request: c.RequestID,
		object: "volume " + c.Name}
}

func (c StartRestore) validate() error {
	return CreateVolume{Volume: &Volume{Name: c.Name, Namespace: c.Namespace}}.validate()
}

func (c StartRestore) apply(t *tx) (any, error) {
	_, err := c.add(t, "")
	return Done{Index: t.index}, err
}

func (c StartRestore) add(t *tx, requested string) (*VolumeRestore, error) {
	s := t.next
	key := s.VolumeKey(c.Namespace, c.Name, true)
	r := &VolumeRestore{Key: key, Backup: c.Backup, From: c.From, Requested: true, Generation: s.Generation(),
		For: requested}

	err := errs.First(s.CheckNoRestore(key), s.checkNoImage(key), s.checkNotDeleted(c.Namespace))
	switch {
	case err != nil:
	case tableOf[Backup](s).get(c.Backup) == nil:
		err = fmt.Errorf("backup %.40s has expired: %w", c.Backup, ErrConflict)
	case !s.VolumeExists(key):
		t.claimVolume(key, c.Namespace)
		r.Empty = true
		r.New = s.meta.Level >= feature.BackupContents && !s.VolumeOwner(key).DataLost
		err = errs.First(t.checkRevoke(s.VolumeOwner(key), c.Namespace), s.checkQuotaFits(s.RestoredVolume(r)))
	case c.Copy:
		err = fmt.Errorf("a volume of this name exists; choose another name: %w", ErrConflict)
	default:
		r.Origin = s.namedOrigin(key, c.From.NodeID)
		r.NodeID = r.Origin
		err = t.checkReplaceable(r)
	}
	if err != nil {
		return nil, volumeError("restore", key)(err)
	}

	t.declineOtherCopies(key)
	t.dropRestores(func(old *VolumeRestore) bool {
		locatesData := old.Origin != old.NodeID && slices.Contains(s.VolumeOwner(old.Key).Nodes, old.NodeID)
		needed := locatesData || !s.VolumeOwner(old.Key).Pending.IsZero()
		return old.Ended != 0 && time.Duration(t.now-old.Ended) > restoreHistory && !needed
	})
	t.putRestore(r)
	return r, nil
}

// namedOrigin returns the node whose data of a named volume a backup from some node replaces, or "" for other volumes.
func (s *Snapshot) namedOrigin(key, savedOn string) string {
	nodes := s.VolumeOwner(key).Nodes
	if s.Volume(key) != nil || len(nodes) == 0 {
		return ""
	}
	if slices.Contains(nodes, savedOn) {
		return savedOn
	}
	return s.RestoredTo(key, savedOn, 0)
}

// checkReplaceable returns an error unless a restore can replace the contents of a volume that exists.
func (t *tx) checkReplaceable(r *VolumeRestore) error {
	s := t.next
	v, o, target := s.Volume(r.Key), s.VolumeOwner(r.Key), s.RestoreTarget(r)

	switch {
	case v == nil && r.Origin == "", v != nil && v.Remote():
		return fmt.Errorf("it is now a host volume, a share or a CSI volume; restore a copy with --as: %w", ErrConflict)
	case v == nil && !slices.Contains(o.Nodes, r.Origin) && s.nodeGone(r.Origin):
		return fmt.Errorf("the backup is from a node that has left, and other nodes have data of this name; restore "+
			"a copy with --as, or delete the volume first: %w", ErrConflict)
	case v != nil && v.Deleted:
		return fmt.Errorf("it is being deleted; try again afterwards: %w", ErrConflict)
	case s.RestoreNeedsNode(r):
		return nil
	case s.AwaitsNode(target.NodeID):
		return fmt.Errorf("node %s may still return with newer data; restore a copy with --as or, if no former "+
			"machine will return, run %s: %w", s.nodeName(target.NodeID),
			wording.InlineCommand("backup restore --lost-nodes", ""), ErrConflict)
	case t.checkVolumeNode(target.NodeID) != nil || s.unusable(v):
		return fmt.Errorf("it is unavailable on node %s; restore a copy with --as or, if its data is permanently "+
			"lost, first run %s: %w", s.nodeName(target.NodeID),
			wording.InlineCommand("volume delete --force", o.Namespace, o.Name), ErrConflict)
	}
	return t.checkIdle(s.VolumeUsersOn(r.Key, target.NodeID))
}

func (s *Snapshot) unusable(v *Volume) bool {
	return v != nil && (v.Missing || v.Pool != nil && s.PrimaryFault(v) != "")
}

// putRestore stores a restore and wakes the scheduler, which a table without events does not do by itself.
func (t *tx) putRestore(r *VolumeRestore) {
	tableOf[VolumeRestore](t.next).put(t, r)
	t.changes.dirty = true
}

func (t *tx) dropRestores(match func(*VolumeRestore) bool) {
	for _, r := range t.next.VolumeRestores() {
		if match(r) {
			tableOf[VolumeRestore](t.next).remove(t, r.rowKey())
		}
	}
}

// CancelRestore ends the restores of a volume, and those that were started with them. If that leaves a volume without
// data, its jobs wait as for any lost volume.
type CancelRestore struct {
	RequestID string
	Key       string
	Time      int64
}

func (c CancelRestore) info() commandInfo {
	return commandInfo{kind: "CancelRestore", level: feature.Backups, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c CancelRestore) apply(t *tx) (any, error) {
	active := t.next.activeRestores(c.Key)
	for r := range tableOf[VolumeRestore](t.next).prefixed(rowKey(c.Key, "")) {
		ended := func(other *VolumeRestore) bool { return other.Ended != 0 }
		active = append(active, slices.DeleteFunc(t.next.RestoredWith(r), ended)...)
	}
	if len(active) == 0 {
		return nil, volumeError("cancel the restore of", c.Key)(fmt.Errorf("it is not being restored: %w", ErrConflict))
	}

	for _, r := range active {
		t.abandonRestore(*r, "canceled by a user")
		if err := t.deleteUnfilled(r); err != nil {
			return nil, err
		}
	}
	return Done{Index: t.index}, nil
}

// deleteUnfilled deletes the volume that a canceled restore has created, unless a job would then create an empty one.
// In a state that was restored since, the volume may have data.
func (t *tx) deleteUnfilled(r *VolumeRestore) error {
	s := t.next
	if !r.New || r.Generation != s.Generation() || s.Volume(r.Key) == nil {
		return nil
	}
	if o := s.VolumeOwner(r.Key); s.anyJobMounts(o) || !o.Pending.IsZero() {
		return nil
	}

	_, err := DeleteVolume{Name: r.Key, Force: true}.deleteData(t)
	t.clearDataLoss(r.Key)
	return err
}

func (t *tx) abandonRestore(r VolumeRestore, reason string) {
	s := t.next
	o := *s.VolumeOwner(r.Key)
	lacksData := r.Empty || r.Origin != "" && (r.Standby || s.RestoreNeedsNode(&r))
	if lacksData && (s.VolumeExists(r.Key) || s.anyJobMounts(&o)) {
		o.Namespace, o.DataLost = o.Namespaces()[0], true
		t.putOwner(&o)
	}

	r.Ended, r.Problem = t.now, reason
	t.putRestore(&r)
	if r.NodeID != r.Origin {
		t.dropNamedVolume(r.Key, r.Origin)
	}
	t.releaseKey(r.Key)
}

// PlaceRestores creates the volumes of some restores on one node, or none of them.
type PlaceRestores struct {
	Term     uint64
	Restores []RestoreRef
	NodeID   string
	Time     int64
}

func (c PlaceRestores) info() commandInfo {
	return commandInfo{kind: "PlaceRestores", level: feature.Backups, at: c.Time, leader: true, term: c.Term}
}

func (c PlaceRestores) apply(t *tx) (any, error) {
	for _, ref := range c.Restores {
		old := t.next.ActiveRestore(ref)
		moves := old != nil && t.next.RestoreMayMove(old) && !slices.Contains(old.Tried, c.NodeID)
		if old == nil || !(moves || t.next.RestoreNeedsNode(old)) {
			return nil, volumeError("restore", ref.Key)(fmt.Errorf("it no longer needs a node: %w", ErrConflict))
		}

		r, needsNode := *old, t.next.RestoreNeedsNode(old)
		if r.Standby && t.next.Level() >= feature.BackupContents && t.next.joinsSurvivor(old, c.NodeID) {
			r.Unmatched = true
		}
		r.Standby, r.Empty, r.Generation = false, true, t.next.Generation()
		r.Copied, r.Problem, r.Failing = 0, "", false
		r.Tried = append(without(r.Tried, c.NodeID), c.NodeID)
		if r.Origin != "" {
			r.NodeID = c.NodeID
		} else if err := t.placeVolume(&r, c.NodeID, needsNode); err != nil {
			return nil, volumeError("restore", ref.Key)(err)
		}
		t.putRestore(&r)
	}
	return Done{Index: t.index}, t.checkVolumeNode(c.NodeID)
}

// placeVolume gives the volume of a restore empty storage on a node. A pool volume whose node is still there keeps its
// ID, so that this node deletes the empty image and frees its space.
func (t *tx) placeVolume(r *VolumeRestore, nodeID string, nodeLost bool) error {
	old := t.next.Volume(r.Key)
	if old == nil || old.Pool == nil || nodeLost {
		return t.recreateVolume(r, nodeID)
	}
	if err := t.checkNewMember(nodeID, old); err != nil {
		return err
	}

	v := editPool(old)
	poolvolume.Recreate(v.Pool, nodeID, t.poolStep())
	t.putPoolVolume(v)
	return nil
}

// recreateVolume gives the volume of a restore empty storage with a new ID, so that a node that returns with the old
// data neither serves nor deletes it.
func (t *tx) recreateVolume(r *VolumeRestore, nodeID string) error {
	s := t.next
	old, v, from := s.Volume(r.Key), s.RestoredVolume(r), s.RestoreTarget(r).NodeID
	if old == nil {
		if err := s.checkQuotaFits(v); err != nil {
			return err
		}
		t.ensureNamespace(v.Namespace)
	} else if from == "" { // the last attempt to create it failed
		r.Problem = old.Problem
	}

	id := fmt.Sprintf("%s-%x-%x", r.ID(), s.Generation(), t.index)
	v.Copy = &VolumeCopy{NodeID: nodeID, Dir: id}
	t.dropOldDirs(v, func(d VolumeDir) bool { return s.nodeGone(d.NodeID) })
	if v.Pool != nil {
		if err := s.checkPoolCapacity(nodeID, v.Pool.CapacityMB); err != nil {
			return err
		}
		v.NodeID, v.Copy, r.PoolID = nodeID, nil, id
		grows := v.Pool.Grows
		v.Pool = poolvolume.New(id, v.Pool.CapacityMB, v.Pool.Policy, nodeID, t.poolStep())
		v.Pool.Grows = grows
	}

	t.putVolume(v, from)
	if old == nil {
		return t.applyJobSettings(r.Key)
	}
	return nil
}

// Operations of UpdateRestore.
const (
	RestoreReport   = "report"   // stores Copied, Problem and Failing
	RestoreComplete = "complete" // Target has the data
	RestoreAbandon  = "abandon"  // because of Problem
	RestoreDrop     = "drop"     // the volume's own data has survived
	RestoreAdopt    = "adopt"    // the directory was moved to Target and Path after the backup
	RestoreSent     = "sent"     // sets VolumeRestore.Sent
)

// UpdateRestore records the progress or the end of a restore.
type UpdateRestore struct {
	Term     uint64
	Restore  RestoreRef
	Op       string
	Copied   int64         `json:",omitempty"`
	Problem  string        `json:",omitempty"`
	Failing  bool          `json:",omitempty"`
	Target   RestoreTarget `json:",omitzero"`
	Previous string        `json:",omitempty"`
	Path     string        `json:",omitempty"`
	Time     int64
}

func (c UpdateRestore) info() commandInfo {
	return commandInfo{kind: "UpdateRestore", level: feature.Backups, at: c.Time, leader: true, term: c.Term}
}

func (c UpdateRestore) apply(t *tx) (any, error) {
	old := t.next.ActiveRestore(c.Restore)
	if old == nil {
		return Done{Index: t.index}, nil
	}

	switch r := *old; c.Op {
	case RestoreReport:
		r.Copied, r.Problem, r.Failing = c.Copied, truncate(c.Problem, maxTextBytes), c.Failing
		t.putRestore(&r)
	case RestoreComplete:
		if c.Target != t.next.RestoreTarget(old) {
			return nil, fmt.Errorf("the volume was moved or failed over during the restore: %w", ErrConflict)
		}
		r.Previous = truncate(c.Previous, maxPathBytes)
		t.completeRestore(&r)
	case RestoreSent:
		r.Sent = true
		t.putRestore(&r)
	case RestoreAbandon:
		t.abandonRestore(r, truncate(c.Problem, maxTextBytes))
	case RestoreAdopt:
		if err := t.adoptDirectory(old, c.Target.NodeID, c.Path); err != nil {
			return nil, err
		}
		fallthrough
	case RestoreDrop:
		tableOf[VolumeRestore](t.next).remove(t, r.rowKey())
		t.changes.dirty = true
	default:
		return nil, fmt.Errorf("update a restore: unknown operation %.40q: %w", c.Op, ErrInvalid)
	}
	return Done{Index: t.index}, nil
}

func (t *tx) adoptDirectory(r *VolumeRestore, nodeID, path string) error {
	old := t.next.StandbyDirectory(r)
	if old == nil {
		return fmt.Errorf("the volume no longer needs a node: %w", ErrConflict)
	}
	return t.switchDirectory(old, nodeID, path, r.Sent)
}

func (t *tx) completeRestore(r *VolumeRestore) {
	r.Ended, r.Complete = t.now, true
	r.Copied, r.Problem = r.From.Bytes, ""
	t.putRestore(r)

	if r.Origin != "" {
		o := *t.next.VolumeOwner(r.Key)
		o.Nodes = sortedSet(append(without(o.Nodes, r.Origin), r.NodeID))
		t.putOwner(&o)
	}
	t.outdateCopies(r.Key)
	switch o := t.next.VolumeOwner(r.Key); {
	case r.Unmatched:
		t.setPending(r.Key, PendingRestore{Unmatched: true})
	case o.Pending.Unmatched && !r.Requested: // because of another node's data
	case !o.pendingElsewhere(r):
		t.setPending(r.Key, PendingRestore{})
	}

	// A named volume may still lack the data of another node.
	for other := range tableOf[VolumeRestore](t.next).prefixed(rowKey(r.Key, "")) {
		if r.Origin != "" && other.Ended != 0 && !other.Complete && other.NodeID != r.NodeID {
			return
		}
	}
	t.clearDataLoss(r.Key)
}
