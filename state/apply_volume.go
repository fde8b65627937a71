package state

import (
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

func (c CreateVolume) stamp() stamp {
	s := stamp{kind: "CreateVolume", level: 3, at: c.Time, request: c.RequestID}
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
	Name      string
	To        VolumeDir
	Time      int64
}

func (c MoveVolume) stamp() stamp {
	return stamp{kind: "MoveVolume", level: 3, at: c.Time, request: c.RequestID, object: "volume " + c.Name}
}

// DeleteVolume removes a volume that nobody uses, with its data.
type DeleteVolume struct {
	RequestID string
	Name      string
	Force     bool `json:",omitempty"` // its node is gone for good
	Time      int64
}

func (c DeleteVolume) stamp() stamp {
	return stamp{kind: "DeleteVolume", level: 3, at: c.Time, request: c.RequestID, object: "volume " + c.Name}
}

// TendVolume is what the leader heard from a node of one of a volume's directories: how far it is, that it is whole,
// why it cannot be made, or that it is gone.
type TendVolume struct {
	Term     uint64
	Name     string
	Dir      string
	Copied   int64  `json:",omitempty"`
	Total    int64  `json:",omitempty"`
	Path     string `json:",omitempty"` // it is whole, there
	Capacity int64  `json:",omitempty"`
	Problem  string `json:",omitempty"` // it is given up
	Gone     bool   `json:",omitempty"`
	Time     int64
}

func (c TendVolume) stamp() stamp {
	return stamp{kind: "TendVolume", level: 3, at: c.Time, leader: true, term: c.Term}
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
	if err := t.checkVolumeNode(c.Volume.Copy.NodeID); err != nil {
		return nil, fail(err)
	}
	v := *c.Volume
	v.NodeID, v.Path, v.Dir, v.Capacity, v.Old, v.Deleted, v.Problem = "", "", "", 0, nil, false, ""
	v.Copy = &VolumeCopy{NodeID: c.Volume.Copy.NodeID, Dir: c.Volume.Copy.Dir}
	v.CreateIndex, v.ModifyIndex = 0, 0
	if old := t.next.Volume(v.Name); old != nil {
		if old.NodeID != "" || old.Copy != nil || old.Deleted {
			return nil, fail(fmt.Errorf("there is one, on node %s; choose another name, or end it with `drover volume "+
				"delete`: %w", t.next.nodeName(old.at()), ErrConflict))
		}
		v.Old = old.Old // it could not be made
	}
	for n := range t.next.Nodes() {
		if there, offers := n.HostVolumes[v.Name]; offers && !there.Made {
			return nil, fail(fmt.Errorf("node %s has a host_volume of this name in its agent's configuration; choose "+
				"another name: %w", n.Name, ErrConflict))
		}
	}
	if err := t.next.checkVolumeQuota(&v); err != nil {
		return nil, fail(err)
	}
	t.putVolume(&v)
	return Done{Index: t.index}, nil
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
	for _, a := range t.next.VolumeUsers(old) {
		switch n := t.next.Node(a.NodeID); {
		case n.Status == NodeStatusDown: // a move is refused for that, and a deletion unless it is forced
		case !a.TerminalDesired():
			return nil, fmt.Errorf("allocation %s (%.8s) uses it; stop it first, `drover job stop %s`: %w",
				a.Name, a.ID, a.JobID, ErrConflict)
		case n.Status == NodeStatusReady:
			return nil, fmt.Errorf("allocation %s (%.8s) is still stopping; try again when it has stopped: %w",
				a.Name, a.ID, ErrConflict)
		default:
			return nil, fmt.Errorf("allocation %s (%.8s) may still be running on node %s, which is %s; %s: %w",
				a.Name, a.ID, n.Name, n.Status, releaseAdvice(n), ErrConflict)
		}
	}
	v := *old
	return &v, nil
}

func (c MoveVolume) apply(t *tx) (any, error) {
	fail := func(err error) error { return fmt.Errorf("move volume %q: %w", truncate(c.Name, maxNameBytes), err) }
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
	if err := t.checkVolumeNode(c.To.NodeID); err != nil {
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
	fail := func(err error) error { return fmt.Errorf("delete volume %q: %w", truncate(c.Name, maxNameBytes), err) }
	v, err := t.idleVolume(c.Name)
	if old := t.next.Volume(c.Name); old != nil && old.Deleted { // with Force it need not wait for its node
		gone := *old
		v, err = &gone, nil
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
	if v.Deleted = true; home != "" {
		v.Old = append(slices.Clone(v.Old), VolumeDir{home, v.Dir})
	}
	if c.Force {
		gone := func(d VolumeDir) bool { return t.checkVolumeNode(d.NodeID) != nil }
		v.Old = slices.DeleteFunc(slices.Clone(v.Old), gone)
	}
	v.NodeID, v.Path, v.Dir = "", "", ""
	t.putVolume(v, home)
	return Done{Index: t.index}, nil
}

func (c TendVolume) apply(t *tx) (any, error) {
	old := t.next.Volume(c.Name)
	if old == nil {
		return Done{Index: t.index}, nil // it was deleted meanwhile
	}
	v, home := *old, old.NodeID
	switch {
	case c.Gone:
		v.Old = slices.DeleteFunc(slices.Clone(v.Old), func(d VolumeDir) bool { return d.Dir == c.Dir })
	case v.Copy == nil || v.Copy.Dir != c.Dir: // it is not wanted any more
		return Done{Index: t.index}, nil
	case c.Problem != "":
		v.giveUp(truncate(c.Problem, maxTextBytes))
	case c.Path != "":
		if home != "" {
			v.Old = append(slices.Clone(v.Old), VolumeDir{home, v.Dir})
		}
		v.NodeID, v.Dir, v.Path, v.Capacity = v.Copy.NodeID, v.Copy.Dir, c.Path, c.Capacity
		v.Copy, v.Problem = nil, ""
	default:
		v.Copy = &VolumeCopy{NodeID: v.Copy.NodeID, Dir: c.Dir, Copied: c.Copied, Total: c.Total}
	}
	t.putVolume(&v, home, v.NodeID)
	return Done{Index: t.index}, nil
}
