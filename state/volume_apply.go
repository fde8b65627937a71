package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

// CreateVolume creates a volume on the node that Volume.Copy names. Fields that the cluster sets are ignored.
type CreateVolume struct {
	RequestID string
	Volume    *Volume
	Time      int64
}

func (c CreateVolume) info() commandInfo {
	s := commandInfo{kind: "CreateVolume", level: 3, at: c.Time, request: c.RequestID}
	if c.Volume != nil {
		s.object = "volume " + c.Volume.Name
		if c.Volume.Pool != nil || c.Volume.Network != nil || c.Volume.Namespace != "" || c.Volume.RequestedMB() != 0 ||
			strings.Contains(c.Volume.Name, "/") {
			s.level = 4
		}
		if p := c.Volume.Pool; p != nil {
			s.level = max(s.level, policyLevel(&p.Policy))
		}
		if c.Volume.NoBackup {
			s.level = feature.Backups
		}
		if c.Volume.Unfilled {
			s.level = feature.Docker
		}
		if p := c.Volume.Pool; p != nil && p.Grows {
			s.level = feature.GrowingVolumes
		}
	}
	return s
}

// MoveVolume moves an unused volume to another node. Moving it to its current node cancels a move in progress.
type MoveVolume struct {
	RequestID string
	Name      string // the volume's key
	To        VolumeDir
	Time      int64
}

func (c MoveVolume) info() commandInfo {
	return commandInfo{kind: "MoveVolume", level: 3, at: c.Time, request: c.RequestID, object: "volume " + c.Name}
}

// DeleteVolume deletes an unused volume. From level 8 on, its nodes keep the data for a while: see DeletedVolume.
type DeleteVolume struct {
	RequestID string
	Name      string // the volume's key
	Force     bool   `json:",omitempty"` // do not wait for its node, which is permanently lost
	Time      int64
}

func (c DeleteVolume) info() commandInfo {
	return commandInfo{kind: "DeleteVolume", level: 3, at: c.Time, request: c.RequestID, object: "volume " + c.Name}
}

// TendVolume records a node's status report for one of a volume's directories: progress, completion, failure or
// deletion.
type TendVolume struct {
	Term     uint64
	Name     string // the volume's key
	Dir      string
	Copied   int64  `json:",omitempty"`
	Total    int64  `json:",omitempty"`
	Path     string `json:",omitempty"` // set when the directory is complete
	Capacity int64  `json:",omitempty"`
	Problem  string `json:",omitempty"` // set when the operation has failed
	Gone     bool   `json:",omitempty"`
	Time     int64
}

func (c TendVolume) info() commandInfo {
	return commandInfo{kind: "TendVolume", level: 3, at: c.Time, leader: true, term: c.Term}
}

// Validate runs all checks on a volume that do not depend on cluster state.
func (v *Volume) Validate() error {
	var errs []error
	check := validation{errs: &errs}
	check.wideName("name", v.Name, forbiddenInVolume)
	check.atMost("capability", len(v.AccessModes), len(accessModes()))
	for _, mode := range v.AccessModes {
		switch known := mode != "" && slices.Contains(accessModes(), mode); {
		case v.Remote() && !known:
			check.errorf("capability.access_mode", "must be one of %s, got %q", strings.Join(accessModes()[1:], ", "),
				truncate(mode, maxNameBytes))
		case !v.Remote() && (!known || strings.HasPrefix(mode, "multi-node-")):
			check.errorf("capability.access_mode", "%q is not supported for a volume on a single node; use "+
				"single-node-writer, single-node-single-writer, single-node-multi-writer or single-node-reader-only",
				truncate(mode, maxNameBytes))
		}
	}
	if mode, err := strconv.ParseUint(v.Mode, 8, 32); v.Mode != "" && (err != nil || mode > 0o7777) {
		check.errorf("parameters.mode", "must be octal, such as 0750, got %q", truncate(v.Mode, maxNameBytes))
	}
	check.unfilled(v)
	check.networkVolume(v)
	check.between("parameters.uid", v.UID, 0, 1<<31-1, "")
	check.between("parameters.gid", v.GID, 0, 1<<31-1, "")
	if v.Namespace != "" {
		check.name("namespace", v.Namespace)
	}
	if p := v.Pool; p != nil {
		check.poolCapacity("capacity", p.CapacityMB)
		check.poolPolicy("", &p.Policy)
	}
	switch {
	case min(v.CapacityMinMB, v.CapacityMaxMB) < 0 || v.RequestedMB() > maxVolumeMB:
		check.errorf("capacity", "must be between 0 and %d MiB", int64(maxVolumeMB))
	case v.CapacityMaxMB != 0 && v.CapacityMaxMB < v.CapacityMinMB:
		check.errorf("capacity_max", "must be at least capacity_min (%d MiB), got %d MiB", v.CapacityMinMB,
			v.CapacityMaxMB)
	}
	return errors.Join(errs...)
}

func (c CreateVolume) validate() error {
	if c.Volume == nil {
		return fmt.Errorf("create volume: volume is missing: %w", ErrInvalid)
	}
	if err := c.Volume.Validate(); err != nil {
		return fmt.Errorf("create volume %q: %w: %w", truncate(c.Volume.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c CreateVolume) apply(t *tx) (any, error) {
	if c.Volume == nil {
		return c.createOnNode(t)
	}

	t.forgetUnusedLoss(c.Volume.Namespace, c.Volume.Name)
	if c.Volume.Network != nil {
		return t.createNetworkVolume(c.Volume)
	}

	key := t.next.VolumeKey(cmp.Or(c.Volume.Namespace, NamespaceDefault), c.Volume.Name, true)
	if err := t.next.checkNoImage(key); err != nil && c.Volume.Pool == nil { // a pool volume waits instead
		return nil, volumeError("create", key)(err)
	}
	return c.createOnNode(t)
}

func (c CreateVolume) createOnNode(t *tx) (any, error) {
	if c.Volume == nil || c.Volume.Copy == nil || checkKey(c.Volume.Name) != nil || checkKey(c.Volume.Copy.Dir) != nil {
		return nil, fmt.Errorf("create volume: name or node is missing: %w", ErrInvalid)
	}
	fail := func(err error) error { return fmt.Errorf("create volume %q: %w", c.Volume.Name, err) }
	v := *c.Volume
	if err := t.scopeVolume(&v); err != nil {
		return nil, fail(err)
	}
	if err := errs.First(t.checkVolumeTarget(&v, v.Copy.NodeID),
		t.next.checkNoUnlistedCopy(v.Key(), v.Copy.NodeID)); err != nil {
		return nil, fail(err)
	}
	v.NodeID = ""
	v.Path = ""
	v.Dir = ""
	v.Capacity = 0
	v.Old, v.OtherCopies = nil, nil
	v.Sent, v.Chosen = false, 0
	v.Deleted, v.Keep = false, KeptData{}
	v.Problem = ""
	v.Copy = &VolumeCopy{NodeID: c.Volume.Copy.NodeID, Dir: c.Volume.Copy.Dir}
	v.CreateIndex, v.ModifyIndex = 0, 0
	if old := t.next.Volume(v.Key()); old != nil {
		if old.Remote() {
			return nil, fail(t.checkRemoteKey(v.Key()))
		}
		if old.NodeID != "" || old.Copy != nil || old.Deleted {
			return nil, fail(fmt.Errorf("the volume already exists on node %s; choose another name, or delete it "+
				"with `drover volume delete`: %w", t.next.nodeName(old.location()), ErrConflict))
		}
		v.Old = old.Old // an earlier attempt to create it failed
	}
	if n := t.next.nodeWithHostVolume(v.Key()); n != nil {
		return nil, fail(fmt.Errorf("node %s has a host_volume of this name in its agent's configuration; choose "+
			"another name: %w", n.Name, ErrConflict))
	}
	if v.Pool != nil {
		if err := t.initPoolVolume(&v); err != nil {
			return nil, fail(err)
		}
	}
	if err := t.next.checkVolumeQuota(&v); err != nil {
		return nil, fail(err)
	}
	if t.next.meta.Level >= feature.VolumeOwners {
		t.ensureNamespace(v.Namespace)
		t.claimVolume(v.Key(), v.Namespace)
	}
	t.putVolume(&v)
	return Done{Index: t.index}, nil
}

// scopeVolume sets the namespace and scope of a new volume, which determine its key.
func (t *tx) scopeVolume(v *Volume) error {
	if t.next.meta.Level < feature.VolumeOwners {
		return nil
	}
	v.Namespace = cmp.Or(v.Namespace, NamespaceDefault)
	key := t.next.VolumeKey(v.Namespace, v.Name, true)
	if owner := t.next.VolumeOwner(key).Namespace; owner != "" && owner != v.Namespace {
		return fmt.Errorf("namespace %q shares a volume of this name with %q; choose another name: %w", owner,
			v.Namespace, ErrConflict)
	}
	v.Scoped = key != BareVolumeKey(v.Name)
	if err := t.next.CheckNoRestore(key); err != nil {
		return err
	}
	return t.next.checkNotDeleted(v.Namespace)
}

// checkVolumeTarget returns an error if v cannot be placed on the node.
func (t *tx) checkVolumeTarget(v *Volume, nodeID string) error {
	if n := t.next.Node(nodeID); n != nil && v.Scoped && n.Level < feature.VolumeOwners {
		return fmt.Errorf("the agent of node %s is too old for volumes of namespace %q; upgrade it or choose another "+
			"node: %w", n.Name, v.Namespace, ErrConflict)
	} else if n != nil && strings.Contains(v.Name, "/") && n.Level < feature.VolumeOwners {
		return fmt.Errorf("the agent of node %s is too old for a volume name with a slash; upgrade it or choose "+
			"another node: %w", n.Name, ErrConflict)
	}
	return t.checkVolumeNode(nodeID)
}

// location returns the ID of the node that holds, will hold or last held the volume.
func (v *Volume) location() string {
	switch {
	case v.NodeID != "":
		return v.NodeID
	case v.Copy != nil:
		return v.Copy.NodeID
	case len(v.Old) > 0:
		return v.Old[0].NodeID
	}
	return ""
}

// idleVolume returns a mutable copy of a volume, and an error if the volume is in use.
func (t *tx) idleVolume(name string) (*Volume, error) {
	old := t.next.Volume(name)
	if old == nil || old.Deleted {
		return nil, ErrNotFound
	}
	v := *old
	return &v, t.checkIdle(t.next.VolumeUsers(old))
}

// checkIdle returns an error if any of a volume's users may be running.
func (t *tx) checkIdle(users []*Alloc) error {
	for _, a := range users {
		switch n := t.next.Node(a.NodeID); {
		case n.Status == NodeStatusDown: // the caller rejects a down node, except for a forced deletion
		case !a.TerminalDesired():
			stop := "drover job stop "
			if a.Namespace != NamespaceDefault {
				stop += "--namespace " + a.Namespace + " "
			}
			inUse := mentionAlloc(a, " is using the volume; stop it first",
				" with `"+stop+wording.ShellQuote(a.JobID)+"`")
			return fmt.Errorf("%w: %w", inUse, ErrConflict)
		case n.Status == NodeStatusReady:
			return fmt.Errorf("%w is still stopping; try again when it has stopped: %w", mentionAlloc(a, "", ""),
				ErrConflict)
		default:
			return fmt.Errorf("%w may still be running on node %s, which is %s; %s: %w",
				mentionAlloc(a, "", ""), n.Name, n.Status, releaseAdvice(n), ErrConflict)
		}
	}
	return nil
}

func (c MoveVolume) apply(t *tx) (any, error) {
	name := volumeName(c.Name)
	fail := func(err error) error { return fmt.Errorf("move volume %q: %w", truncate(name, maxNameBytes), err) }
	if v := t.next.Volume(c.Name); v != nil && v.Pool != nil {
		return t.changePoolVolume(c.Name, fail, func(v *Volume) error { return t.movePoolVolume(v, c.To.NodeID) })
	}
	v, err := t.idleVolume(c.Name)
	switch {
	case v != nil && v.Remote():
		return nil, fail(fmt.Errorf("its data is not on a node, and jobs can use it on any node: %w", ErrConflict))
	case err != nil:
		return nil, fail(err)
	case checkKey(c.To.Dir) != nil:
		return nil, fail(ErrInvalid)
	case v.NodeID == "":
		return nil, fail(fmt.Errorf("the volume has not been created yet: %w", ErrConflict))
	case v.NodeID == c.To.NodeID:
		t.next.abortMove(v, "")
		t.putVolume(v, v.NodeID)
		return Done{Index: t.index}, nil
	case v.Copy != nil && v.Copy.NodeID == c.To.NodeID:
		return Done{Index: t.index}, nil
	}
	if err := errs.First(t.checkVolumeTarget(v, c.To.NodeID), t.next.checkNoNewerCopy(v)); err != nil {
		return nil, fail(err)
	}
	if err := t.checkVolumeNode(v.NodeID); err != nil {
		return nil, fail(fmt.Errorf("cannot read the volume's data: %w", err))
	}
	t.next.abortMove(v, "")
	v.Copy = &VolumeCopy{NodeID: c.To.NodeID, Dir: c.To.Dir}
	if t.next.meta.Level >= feature.Backups {
		v.Copy.Generation = t.next.Generation()
	}
	t.putVolume(v, v.NodeID)
	return Done{Index: t.index}, nil
}

// abortCopy cancels a creation or move in progress and schedules its directory for deletion.
func (v *Volume) abortCopy(problem string) {
	v.Problem = problem
	if v.Copy != nil {
		v.Old = append(slices.Clone(v.Old), VolumeDir{v.Copy.NodeID, v.Copy.Dir})
		v.Copy = nil
	}
}

func (c DeleteVolume) apply(t *tx) (any, error) {
	if err := t.next.CheckNoRestore(c.Name); err != nil {
		return nil, volumeError("delete", c.Name)(err)
	}

	t.dropRestores(func(r *VolumeRestore) bool { return r.Key == c.Name && r.Origin == r.NodeID })
	t.setPending(c.Name, PendingRestore{})
	return c.deleteAndKeep(t)
}

func (c DeleteVolume) deleteData(t *tx) (any, error) {
	name := volumeName(c.Name)
	fail := func(err error) error { return fmt.Errorf("delete volume %q: %w", truncate(name, maxNameBytes), err) }
	if v := t.next.Volume(c.Name); v != nil && v.CSI != nil {
		return DeleteCSIVolume{Key: c.Name, ID: v.CSI.ID}.apply(t)
	}
	t.noteDataLoss(t.next.Volume(c.Name))
	if v := t.next.Volume(c.Name); v != nil && v.Pool != nil {
		if err := t.deletePoolVolume(v, c.Force); err != nil {
			return nil, fail(err)
		}
		return Done{Index: t.index}, nil
	}
	v, err := t.deletableVolume(c.Name, c.Force)
	// Force can complete a deletion that is waiting for its node
	if old := t.next.Volume(c.Name); old != nil && old.Deleted {
		deleted := *old
		v, err = &deleted, nil
	} else if o := t.next.VolumeOwner(c.Name); old == nil && len(o.Nodes) > 0 {
		v, err = t.idleNamedVolume(o, c.Force)
	}
	if err == nil && !c.Force {
		err = t.checkUnclaimed(v)
	}
	if err != nil {
		return nil, fail(err)
	}
	nodeID := v.NodeID
	if n := t.next.Node(nodeID); n != nil && n.Status != NodeStatusReady && !c.Force {
		return nil, fail(fmt.Errorf("node %s holds the volume's data and is %s; bring it back or, if it is "+
			"permanently lost, use --force: %w", n.Name, n.Status, ErrConflict))
	}
	v.abortCopy("")
	v.Deleted = true
	if nodeID != "" {
		v.Old = append(slices.Clone(v.Old), VolumeDir{nodeID, v.Dir})
	}
	if c.Force {
		deleted := func(d VolumeDir) bool { return t.checkVolumeNode(d.NodeID) != nil }
		t.dropOldDirs(v, deleted)
	}
	v.NodeID = ""
	v.Path = ""
	v.Dir, v.Missing = "", false
	t.putVolume(v, nodeID)
	return Done{Index: t.index}, nil
}

// idleNamedVolume returns a Volume that lists the directories of a Docker volume for deletion, and an error if the
// volume is in use.
func (t *tx) idleNamedVolume(o *VolumeOwner, force bool) (*Volume, error) {
	v := &Volume{Name: o.Name, Namespace: o.Namespaces()[0], Scoped: !o.Bare()}
	for _, id := range o.Nodes {
		if t.checkVolumeNode(id) != nil && !force {
			return nil, fmt.Errorf("node %s holds data of the volume and is not ready; bring it back or, if it is "+
				"permanently lost, use --force: %w", t.next.nodeName(id), ErrConflict)
		}
		v.Old = append(v.Old, VolumeDir{id, namedDirPrefix + id})
	}
	return v, t.checkIdle(t.next.VolumeUsersOn(o.Key, o.Nodes...))
}

// dropOldDirs removes the matching directories from v.Old.
func (t *tx) dropOldDirs(v *Volume, match func(VolumeDir) bool) {
	for _, d := range v.Old {
		if match(d) && d.Named() {
			t.touchVolumeNodes(v.Key())
			t.dropNamedVolume(v.Key(), d.NodeID)
		}
	}
	v.Old = slices.DeleteFunc(slices.Clone(v.Old), match)
}

func (c TendVolume) apply(t *tx) (any, error) {
	old := t.next.Volume(c.Name)
	if old == nil {
		return Done{Index: t.index}, nil // the volume was deleted in the meantime
	}
	v, nodeID := *old, old.NodeID
	switch {
	case c.Gone:
		t.dropOldDirs(&v, func(d VolumeDir) bool { return d.Dir == c.Dir })
	case v.Copy == nil || v.Copy.Dir != c.Dir: // the report is for a cancelled operation
		return Done{Index: t.index}, nil
	case c.Problem != "" && t.next.awaitedByAllocs(old):
		v.Problem = truncate(c.Problem, maxTextBytes)
	case c.Problem != "":
		t.next.abortMove(&v, truncate(c.Problem, maxTextBytes))
	case c.Path != "":
		if nodeID != "" {
			v.Old = append(slices.Clone(v.Old), VolumeDir{nodeID, v.Dir})
		}
		v.NodeID = v.Copy.NodeID
		v.Dir, v.Missing = v.Copy.Dir, false
		v.Path = c.Path
		v.Capacity = c.Capacity
		v.Copy, v.Problem = nil, ""
		if nodeID == "" && t.next.hasSurvivor(c.Name) { // a user has chosen between the copies
			t.stopUsersElsewhere(&v)
		}
	default:
		v.Copy = new(*v.Copy)
		v.Copy.Copied, v.Copy.Total = c.Copied, c.Total
	}
	t.putVolume(&v, nodeID, v.NodeID)
	return Done{Index: t.index}, nil
}

// deletePoolVolume tells all members to delete their data.
func (t *tx) deletePoolVolume(old *Volume, force bool) error {
	if err := t.next.checkNoNewerImage(old); err != nil && !force {
		return err
	}

	gone := force && t.next.lostOnLiveNode(old)
	if gone {
		t.stopPrimaryUsers(old, fmt.Sprintf("the data of volume %q was lost", old.Name))
	} else if err := t.checkIdle(t.next.VolumeUsersOn(old.Key(), memberNodes(old.Pool)...)); err != nil {
		return err
	}
	if n := t.next.Node(old.NodeID); n != nil && n.Status != NodeStatusReady && !force {
		return fmt.Errorf("node %s holds the volume's data and is %s; bring it back or, if it is permanently lost, "+
			"use --force: %w", n.Name, n.Status, ErrConflict)
	}
	v := editPool(old)
	poolvolume.EndMove(v.Pool, "the volume was deleted", t.poolStep())
	for _, id := range memberNodes(v.Pool) {
		poolvolume.Assign(v.Pool, id, PoolRemoved, t.poolStep())
	}
	v.Deleted = true
	v.dropDirectory()
	if force {
		poolvolume.Forget(v.Pool, func(m PoolMember) bool {
			return gone || m.Status.DiskFailed || t.checkVolumeNode(m.NodeID) != nil // DiskFailed needs level 5
		})
		t.dropOldDirs(v, func(d VolumeDir) bool { return t.checkVolumeNode(d.NodeID) != nil })
	}
	t.orphanNewerImages(v)
	t.putPoolVolume(v)
	return nil
}

// dropDirectory schedules the deletion of the directory that a pool volume is converted from, if any.
func (v *Volume) dropDirectory() {
	if v.Dir != "" {
		v.Old = append(slices.Clone(v.Old), VolumeDir{v.NodeID, v.Dir})
		v.Dir, v.Path, v.Capacity = "", "", 0
		v.Missing = false
	}
}
