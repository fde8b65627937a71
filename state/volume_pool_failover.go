package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

// PrimaryLost reports whether the primary of a pool volume is down or has lost its image, and since which cluster
// time.
func (s *Snapshot) PrimaryLost(v *Volume) (since int64, lost bool) {
	n, m := s.Node(v.NodeID), v.Pool.Primary()
	switch {
	case n == nil || m == nil:
		return 0, true
	case n.Status == NodeStatusDown:
		return n.StatusUpdatedAt, true
	case n.Status == NodeStatusReady && n.Resources.PoolMB == 0 && !m.Status.ImageLost() &&
		s.meta.Level >= feature.PoolCopies:
		return s.writersEnded(v) // tasks may still have a working mount
	}
	return m.MissingSince, n.Status == NodeStatusReady && m.Status.ImageLost()
}

// FailoverDue returns the cluster time from which a pool volume whose primary is lost may fail over automatically.
// There is no wait for a node that an operator has given up.
func (s *Snapshot) FailoverDue(v *Volume) int64 {
	since, _ := s.PrimaryLost(v)
	if n := s.Node(v.NodeID); n == nil || n.declaredLost() {
		return since
	}
	return since + int64(v.Pool.Policy.Wait())
}

// UnitFailoverDue is like FailoverDue for volumes that are used together. lost reports whether they need a failover.
// From level 5 on, the loss of one of them is enough.
func (s *Snapshot) UnitFailoverDue(volumes []*Volume) (due int64, lost bool) {
	for _, v := range volumes {
		if _, isLost := s.PrimaryLost(v); isLost {
			due, lost = max(due, s.FailoverDue(v)), true
		} else if s.meta.Level < feature.PoolCopies {
			return 0, false
		}
	}
	return due, lost
}

// AwaitsFencing reports whether an allocation that may be writing to a volume prevents its automatic failover.
func (s *Snapshot) AwaitsFencing(v *Volume) bool {
	n := s.Node(v.NodeID)
	ready := n != nil && n.Status == NodeStatusReady
	return (!ready || s.meta.Level >= feature.PoolCopies) && s.PrimaryMayBeWritten(v)
}

// checkFailover tests the preconditions of PoolFence and PoolFailOver.
func (c ChangePoolVolumes) checkFailover(t *tx, volumes []*Volume) error {
	if c.Op != PoolFence && c.Op != PoolFailOver {
		return nil
	}

	s := t.next
	unusable := func(v *Volume) bool {
		m := v.Pool.Member(c.NodeID)
		return !s.CopyState(v, m, t.now).Intact() || !s.WithinMaxLoss(v, m, t.now)
	}
	switch due, lost := s.UnitFailoverDue(volumes); {
	case !lost:
		return errors.New("the primary is not lost")
	case c.Op == PoolFence:
	case t.now < due:
		return errors.New("the primary has not been lost for long enough")
	case slices.ContainsFunc(volumes, s.AwaitsFencing):
		return errors.New("an allocation may still be using the volume")
	case s.meta.Level >= feature.PoolCopies && slices.ContainsFunc(volumes, unusable):
		return errors.New("the node has no usable replica within max_loss")
	}
	return nil
}

// PoolUnit returns v, followed by the other pool volumes on its node that are used together with it.
func (s *Snapshot) PoolUnit(v *Volume) []*Volume {
	unit := []*Volume{v}
	if s.meta.Level < feature.PoolCopies {
		return unit
	}

	var sets [][]string // of volume IDs
	for a := range s.AllocsByNode(v.NodeID) {
		sets = append(sets, s.poolIDsOf(a))
	}
	others := map[string]*Volume{}
	for o := range s.PoolVolumes() {
		if !o.Deleted && o.NodeID == v.NodeID {
			others[o.Pool.ID], sets = o, append(sets, o.Pool.WrittenWith())
		}
	}
	delete(others, v.Pool.ID)

	for i := 0; i < len(unit); i++ {
		for _, ids := range sets {
			if !slices.Contains(ids, unit[i].Pool.ID) {
				continue
			}
			for _, id := range ids {
				if o := others[id]; o != nil {
					unit = append(unit, o)
					delete(others, id)
				}
			}
		}
	}
	return unit
}

// poolIDsOf returns the IDs of the pool volumes that a replacement for an allocation would mount.
func (s *Snapshot) poolIDsOf(a *Alloc) (ids []string) {
	j := s.Job(a.Namespace, a.JobID)
	if j == nil || j.Group(a.TaskGroup) == nil || RunsToEnd(j.Type) && a.TerminalClient() || s.Exited(a) {
		return nil
	}

	for _, r := range s.VolumeRequests(j, j.Group(a.TaskGroup)) {
		if v := s.Volume(s.volumeKeyOf(a, &r)); v != nil && v.Pool != nil && r.At == "" {
			ids = append(ids, v.Pool.ID)
		}
	}
	return ids
}

// FailsOverWith returns the other volumes that an operator's failover of a volume to a node includes: those that are
// used together with it, and of which the node has the same kind of copy.
func (s *Snapshot) FailsOverWith(v *Volume, nodeID string) []*Volume {
	own := s.ownState(v.Pool.Member(nodeID))
	return slices.DeleteFunc(s.PoolUnit(v)[1:], func(o *Volume) bool {
		m := o.Pool.Member(nodeID)
		return m == nil || !m.HasData() || s.ownState(m) != own
	})
}

// justFollowed reports whether a working volume has recently failed over together with another. A script that fails
// over one volume after the other then succeeds.
func (s *Snapshot) justFollowed(v *Volume) bool {
	const within = 10 * time.Minute
	f := v.Pool.LastFailover
	if f == nil || !f.Followed || f.To != v.NodeID || time.Duration(s.Date(s.meta.LatestTime)-f.Time) > within {
		return false
	}
	return !slices.ContainsFunc(s.PoolUnit(v), func(o *Volume) bool { return s.PrimaryFault(o) != "" })
}

// FailoverTarget returns the ID of the node that an operator's failover uses by default, or "". Among the nodes with
// the most volumes of the allocation, if possible at one instant, it has the most recent data.
func (s *Snapshot) FailoverTarget(v *Volume) (nodeID string) {
	if s.justFollowed(v) {
		return v.NodeID
	}

	legacy := s.meta.Level < feature.PoolCopies
	if m := s.RecoveredCopy(v); m != nil && !legacy {
		return m.NodeID
	}

	var newest *PoolMember
	best := -1
	for _, m := range v.Pool.Replicas() {
		usable := s.intact(m) || legacy && m.Verified() && s.ownState(m) != CopyOffline
		if !usable {
			continue
		}

		rank := 2 * len(s.FailsOverWith(v, m.NodeID))
		// An older agent replicates each volume separately.
		if rank > 0 && s.Node(m.NodeID).Level >= feature.PoolCopies {
			rank++
		}
		if rank > best || rank == best && m.Newer(newest) {
			newest, nodeID, best = m, m.NodeID, rank
		}
	}
	return nodeID
}

func (c FailoverVolume) apply(t *tx) (any, error) {
	return t.changePoolVolume(c.Name, volumeError("fail over", c.Name), func(v *Volume) error {
		if t.next.justFollowed(v) && cmp.Or(c.NodeID, v.NodeID) == v.NodeID {
			return nil
		}

		nodeID, err := c.target(t.next, v)
		if err != nil {
			return err
		}

		unit := []*Volume{v}
		for _, o := range t.next.FailsOverWith(v, nodeID) {
			unit = append(unit, editPool(o))
		}
		for _, o := range unit {
			if err := t.failOver(o, nodeID, true); err != nil {
				return err
			}
		}

		for _, o := range unit[1:] {
			if o.NodeID != nodeID {
				o.Pool.LastFailover.Followed = true
			}
			t.putPoolVolume(o)
		}
		return nil
	})
}

// target returns the ID of the new primary node, or why the failover is refused.
func (c FailoverVolume) target(s *Snapshot, v *Volume) (string, error) {
	faulty := slices.ContainsFunc(s.PoolUnit(v), func(o *Volume) bool { return s.PrimaryFault(o) != "" })
	conflict := slices.ContainsFunc(v.Pool.Members, func(m PoolMember) bool { return m.Status.Conflict })

	best := s.FailoverTarget(v)
	c.NodeID = cmp.Or(c.NodeID, best)

	switch m := v.Pool.Member(c.NodeID); {
	case !faulty && !conflict:
		return "", fmt.Errorf("its primary node %s is available, and `drover volume move` changes it without losing "+
			"data: %w", s.nodeName(v.NodeID), ErrConflict)
	case c.NodeID == "":
		return "", fmt.Errorf("no ready node has a verified replica; see `drover volume status`: %w", ErrConflict)
	case m != nil && (m.Status.DiskFailed || m.Status.Unrepairable):
		return "", fmt.Errorf("node %s cannot read its copy; see `drover volume status`: %w", s.nodeName(c.NodeID),
			ErrConflict)
	case s.intact(m) && s.intact(v.Pool.Member(best)) &&
		len(s.FailsOverWith(v, c.NodeID)) < len(s.FailsOverWith(v, best)):
		return "", fmt.Errorf("node %s lacks volumes that are used together with it; use node %s: %w",
			s.nodeName(c.NodeID), s.nodeName(best), ErrConflict)
	}
	return c.NodeID, nil
}

func (t *tx) failOver(v *Volume, nodeID string, manual bool) error {
	if err := t.checkVolumeNode(nodeID); err != nil {
		return err
	}

	s, at := t.next, t.poolStep()
	until, resumed := s.lastWriteByNode(v, at.Date), false
	if m := v.Pool.Member(nodeID); m != nil && s.meta.Level >= feature.PoolCopies {
		until, resumed = s.lastWrite(v, at.Date), nodeID != v.NodeID && v.Pool.HasPrimaryImage(m)
	}

	if err := poolvolume.Failover(v.Pool, nodeID, manual, until, at); err != nil {
		return fmt.Errorf("node %s: %w: %w", s.nodeName(nodeID), err, ErrConflict)
	}
	if resumed {
		f := v.Pool.LastFailover
		f.Resumed, f.LostFrom = true, f.LostUntil
	}
	return nil
}
