package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// CreateVolume has a node make a volume. Its Copy says which; what is the cluster's is not taken from it.
type CreateVolume struct {
	RequestID string
	Volume    *Volume
	Time      int64
}

func (c CreateVolume) info() commandInfo {
	s := commandInfo{kind: "CreateVolume", level: 3, at: c.Time, request: c.RequestID}
	if c.Volume != nil {
		s.object = "volume " + c.Volume.Name
		if c.Volume.Namespace != "" || c.Volume.RequestedMB() != 0 {
			s.level = 4
		}
	}
	return s
}

// MoveVolume has a volume that nobody uses copied to another node. To the node that has it ends a move.
type MoveVolume struct {
	RequestID string
	Name      string // the volume's key
	To        VolumeDir
	Time      int64
}

func (c MoveVolume) info() commandInfo {
	return commandInfo{kind: "MoveVolume", level: 3, at: c.Time, request: c.RequestID, object: "volume " + c.Name}
}

// DeleteVolume removes a volume that nobody uses, with its data.
type DeleteVolume struct {
	RequestID string
	Name      string // the volume's key
	Force     bool   `json:",omitempty"` // its node is gone for good
	Time      int64
}

func (c DeleteVolume) info() commandInfo {
	return commandInfo{kind: "DeleteVolume", level: 3, at: c.Time, request: c.RequestID, object: "volume " + c.Name}
}

// TendVolume is what the leader heard from a node of one of a volume's directories: how far it is, that it is whole,
// why it cannot be made, or that it is gone.
type TendVolume struct {
	Term     uint64
	Name     string // the volume's key
	Dir      string
	Copied   int64  `json:",omitempty"`
	Total    int64  `json:",omitempty"`
	Path     string `json:",omitempty"` // it is whole, there
	Capacity int64  `json:",omitempty"`
	Problem  string `json:",omitempty"` // it is given up
	Gone     bool   `json:",omitempty"`
	Time     int64
}

func (c TendVolume) info() commandInfo {
	return commandInfo{kind: "TendVolume", level: 3, at: c.Time, leader: true, term: c.Term}
}

// Validate checks everything about a volume that can be said without a cluster.
func (v *Volume) Validate() error {
	var errs []error
	check := validation{errs: &errs}
	check.wideName("name", v.Name, notInTask)
	check.atMost("capability", len(v.AccessModes), len(accessModes()))
	for _, mode := range v.AccessModes {
		if mode == "" || !slices.Contains(accessModes(), mode) || strings.HasPrefix(mode, "multi-node-") {
			check.refuse("capability.access_mode", "%q is not what a directory of one node can do; use "+
				"single-node-writer, single-node-single-writer, single-node-multi-writer or single-node-reader-only",
				truncate(mode, maxNameBytes))
		}
	}
	if mode, err := strconv.ParseUint(v.Mode, 8, 32); v.Mode != "" && (err != nil || mode > 0o7777) {
		check.refuse("parameters.mode", "must be octal, such as 0750, is %q", truncate(v.Mode, maxNameBytes))
	}
	check.between("parameters.uid", v.UID, 0, 1<<31-1, "")
	check.between("parameters.gid", v.GID, 0, 1<<31-1, "")
	if v.Namespace != "" {
		check.name("namespace", v.Namespace)
	}
	switch {
	case min(v.CapacityMinMB, v.CapacityMaxMB) < 0 || v.RequestedMB() > maxVolumeMB:
		check.refuse("capacity", "must be between 0 and %d MiB", int64(maxVolumeMB))
	case v.CapacityMaxMB != 0 && v.CapacityMaxMB < v.CapacityMinMB:
		check.refuse("capacity_max", "must be at least capacity_min, %d MiB, is %d MiB", v.CapacityMinMB,
			v.CapacityMaxMB)
	}
	return errors.Join(errs...)
}

func (c CreateVolume) validate() error {
	if c.Volume == nil {
		return fmt.Errorf("create a volume: there is none: %w", ErrInvalid)
	}
	if err := c.Volume.Validate(); err != nil {
		return fmt.Errorf("create volume %q: %w: %w", truncate(c.Volume.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c CreateVolume) apply(t *tx) (any, error) {
	if c.Volume == nil || c.Volume.Copy == nil || checkKey(c.Volume.Name) != nil || checkKey(c.Volume.Copy.Dir) != nil {
		return nil, fmt.Errorf("create a volume: it has no name, or no node: %w", ErrInvalid)
	}
	fail := func(err error) error { return fmt.Errorf("create volume %q: %w", c.Volume.Name, err) }
	v := *c.Volume
	if err := t.scopeVolume(&v); err != nil {
		return nil, fail(err)
	}
	if err := t.checkVolumeTarget(&v, v.Copy.NodeID); err != nil {
		return nil, fail(err)
	}
	v.NodeID = ""
	v.Path = ""
	v.Dir = ""
	v.Capacity = 0
	v.Old = nil
	v.Deleted = false
	v.Problem = ""
	v.Copy = &VolumeCopy{NodeID: c.Volume.Copy.NodeID, Dir: c.Volume.Copy.Dir}
	v.CreateIndex, v.ModifyIndex = 0, 0
	if old := t.next.Volume(v.Key()); old != nil {
		if old.NodeID != "" || old.Copy != nil || old.Deleted {
			return nil, fail(fmt.Errorf("there is one, on node %s; choose another name, or end it with `drover volume "+
				"delete`: %w", t.next.nodeName(old.at()), ErrConflict))
		}
		v.Old = old.Old // it could not be made
	}
	if n := t.next.offering(v.Key()); n != nil {
		return nil, fail(fmt.Errorf("node %s has a host_volume of this name in its agent's configuration; choose "+
			"another name: %w", n.Name, ErrConflict))
	}
	if err := t.next.checkVolumeQuota(&v); err != nil {
		return nil, fail(err)
	}
	if t.next.meta.Level >= ownersLevel {
		t.wantNamespace(v.Namespace)
		t.own(v.Key(), v.Namespace)
	}
	t.putVolume(&v)
	return Done{Index: t.index}, nil
}

// scopeVolume gives a new volume the key that its name has in its namespace.
func (t *tx) scopeVolume(v *Volume) error {
	if t.next.meta.Level < ownersLevel {
		return nil
	}
	v.Namespace = cmp.Or(v.Namespace, NamespaceDefault)
	key := t.next.VolumeKey(v.Namespace, v.Name, true)
	if owner := t.next.VolumeOwner(key).Namespace; owner != "" && owner != v.Namespace {
		return fmt.Errorf("namespace %q shares a volume of this name with %q; choose another name: %w", owner,
			v.Namespace, ErrConflict)
	}
	v.Scoped = key != v.Name
	return t.next.checkNotDeleted(v.Namespace)
}

// checkVolumeTarget says why a node cannot be given this volume.
func (t *tx) checkVolumeTarget(v *Volume, nodeID string) error {
	if n := t.next.Node(nodeID); n != nil && v.Scoped && n.Level < ownersLevel {
		return fmt.Errorf("the agent of node %s is too old for volumes of namespace %q; upgrade it or choose another "+
			"node: %w", n.Name, v.Namespace, ErrConflict)
	}
	return t.checkVolumeNode(nodeID)
}

// at is the node that has the volume, or is to have it.
func (v *Volume) at() string {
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

// idleVolume finds a volume that nobody uses, and returns a copy to change.
func (t *tx) idleVolume(name string) (*Volume, error) {
	old := t.next.Volume(name)
	if old == nil || old.Deleted {
		return nil, ErrNotFound
	}
	v := *old
	return &v, t.checkIdle(t.next.VolumeUsers(old))
}

// checkIdle refuses while one of a volume's users may be running.
func (t *tx) checkIdle(users []*Alloc) error {
	for _, a := range users {
		switch n := t.next.Node(a.NodeID); {
		case n.Status == NodeStatusDown: // a move is refused for that, and a deletion unless it is forced
		case !a.TerminalDesired():
			return fmt.Errorf("%w: %w", mentionAlloc(a, " uses it; stop it first", ", `drover job stop "+a.JobID+"`"),
				ErrConflict)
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
	v, err := t.idleVolume(c.Name)
	switch {
	case err != nil:
		return nil, fail(err)
	case checkKey(c.To.Dir) != nil:
		return nil, fail(ErrInvalid)
	case v.NodeID == "":
		return nil, fail(fmt.Errorf("it is not made yet: %w", ErrConflict))
	case v.NodeID == c.To.NodeID:
		v.giveUp("")
		t.putVolume(v, v.NodeID)
		return Done{Index: t.index}, nil
	case v.Copy != nil && v.Copy.NodeID == c.To.NodeID:
		return Done{Index: t.index}, nil
	}
	if err := t.checkVolumeTarget(v, c.To.NodeID); err != nil {
		return nil, fail(err)
	}
	if err := t.checkVolumeNode(v.NodeID); err != nil {
		return nil, fail(fmt.Errorf("its data cannot be read: %w", err))
	}
	v.giveUp("")
	v.Copy = &VolumeCopy{NodeID: c.To.NodeID, Dir: c.To.Dir}
	t.putVolume(v, v.NodeID)
	return Done{Index: t.index}, nil
}

// giveUp ends the making of a copy. What there is of it goes.
func (v *Volume) giveUp(problem string) {
	v.Problem = problem
	if v.Copy != nil {
		v.Old = append(slices.Clone(v.Old), VolumeDir{v.Copy.NodeID, v.Copy.Dir})
		v.Copy = nil
	}
}

func (c DeleteVolume) apply(t *tx) (any, error) {
	name := volumeName(c.Name)
	fail := func(err error) error { return fmt.Errorf("delete volume %q: %w", truncate(name, maxNameBytes), err) }
	v, err := t.idleVolume(c.Name)
	if old := t.next.Volume(c.Name); old != nil && old.Deleted { // with Force it need not wait for its node
		gone := *old
		v, err = &gone, nil
	} else if o := t.next.VolumeOwner(c.Name); old == nil && len(o.Nodes) > 0 {
		v, err = t.idleNamedVolume(o, c.Force)
	}
	if err != nil {
		return nil, fail(err)
	}
	home := v.NodeID
	if n := t.next.Node(home); n != nil && n.Status != NodeStatusReady && !c.Force {
		return nil, fail(fmt.Errorf("node %s, which has its data, is %s; bring it back or, if it is gone for good, "+
			"use --force: %w", n.Name, n.Status, ErrConflict))
	}
	v.giveUp("")
	v.Deleted = true
	if home != "" {
		v.Old = append(slices.Clone(v.Old), VolumeDir{home, v.Dir})
	}
	if c.Force {
		gone := func(d VolumeDir) bool { return t.checkVolumeNode(d.NodeID) != nil }
		t.forgetDirs(v, gone)
	}
	v.NodeID = ""
	v.Path = ""
	v.Dir = ""
	t.putVolume(v, home)
	return Done{Index: t.index}, nil
}

// idleNamedVolume describes a volume that containers have created as one whose directories are to be removed.
func (t *tx) idleNamedVolume(o *VolumeOwner, force bool) (*Volume, error) {
	v := &Volume{Name: o.Name, Namespace: o.Namespaces()[0], Scoped: o.Key != o.Name}
	for _, id := range o.Nodes {
		if t.checkVolumeNode(id) != nil && !force {
			return nil, fmt.Errorf("node %s, which has data of it, is not ready; bring it back or, if it is gone for "+
				"good, use --force: %w", t.next.nodeName(id), ErrConflict)
		}
		v.Old = append(v.Old, VolumeDir{id, namedDirPrefix + id})
	}
	return v, t.checkIdle(t.next.VolumeUsersOn(o.Key, o.Nodes...))
}

// forgetDirs drops directories from those that are to be removed.
func (t *tx) forgetDirs(v *Volume, gone func(VolumeDir) bool) {
	for _, d := range v.Old {
		if gone(d) && d.Named() {
			t.announce(v.Key())
			t.dropNamedVolume(v.Key(), d.NodeID)
		}
	}
	v.Old = slices.DeleteFunc(slices.Clone(v.Old), gone)
}

func (c TendVolume) apply(t *tx) (any, error) {
	old := t.next.Volume(c.Name)
	if old == nil {
		return Done{Index: t.index}, nil // it was deleted meanwhile
	}
	v, home := *old, old.NodeID
	switch {
	case c.Gone:
		t.forgetDirs(&v, func(d VolumeDir) bool { return d.Dir == c.Dir })
	case v.Copy == nil || v.Copy.Dir != c.Dir: // it is not wanted any more
		return Done{Index: t.index}, nil
	case c.Problem != "":
		v.giveUp(truncate(c.Problem, maxTextBytes))
	case c.Path != "":
		if home != "" {
			v.Old = append(slices.Clone(v.Old), VolumeDir{home, v.Dir})
		}
		v.NodeID = v.Copy.NodeID
		v.Dir = v.Copy.Dir
		v.Path = c.Path
		v.Capacity = c.Capacity
		v.Copy, v.Problem = nil, ""
	default:
		v.Copy = &VolumeCopy{NodeID: v.Copy.NodeID, Dir: c.Dir, Copied: c.Copied, Total: c.Total}
	}
	t.putVolume(&v, home, v.NodeID)
	return Done{Index: t.index}, nil
}
