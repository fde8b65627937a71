package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// policyLevel returns the feature level that a policy needs. p may be nil.
func policyLevel(p *VolumePolicy) int {
	if p != nil && (p.NoSchedule || p.NoUpdateSnapshots) {
		return feature.DefaultSnapshots
	}
	if p != nil && p.MaxLoss != nil {
		return feature.PoolCopies
	}
	return feature.PoolVolumes
}

// CopyState says whether a node's copy of a pool volume can be used, or why not.
type CopyState string

// States of a copy. The first that applies counts.
const (
	CopyOffline    CopyState = "offline"    // the node is not ready
	CopyAhead      CopyState = "ahead"      // it is newer than the cluster's state
	CopyFailed     CopyState = "failed"     // the node cannot read or obtain it
	CopyUnverified CopyState = "unverified" // it is incomplete, or no longer replicated
	CopySuperseded CopyState = "superseded" // another copy is ahead
	CopyStale      CopyState = "stale"      // it is intact, but too old or not being updated
	CopyUsable     CopyState = "usable"
)

// Intact reports whether a copy is usable apart from its age.
func (c CopyState) Intact() bool { return c == CopyUsable || c == CopyStale }

// CopyState classifies a member's copy at a cluster time. m may be nil. While the primary works, a replica has to keep
// up with it. Afterwards, it has to be within the volume's limit of loss.
func (s *Snapshot) CopyState(v *Volume, m *PoolMember, now int64) CopyState {
	switch own := s.ownState(m); {
	case own != CopyUsable:
		return own
	case v.Pool.Successor() != nil:
		return CopySuperseded
	case m.Role == PoolPrimary:
		return CopyUsable
	}

	recent := !m.Lagging && m.Status.Problem == "" && m.Status.Generation == v.Pool.Generation
	if s.PrimaryFault(v) != "" {
		recent = s.WithinMaxLoss(v, m, now)
	}
	if !recent {
		return CopyStale
	}
	return CopyUsable
}

// ownState classifies a copy without comparing it with others.
func (s *Snapshot) ownState(m *PoolMember) CopyState {
	if m == nil {
		return CopyUnverified
	}

	switch n := s.Node(m.NodeID); {
	case n == nil || n.Status != NodeStatusReady:
		return CopyOffline
	case m.Status.Conflict:
		return CopyAhead
	case n.Resources.PoolMB == 0, m.Status.ImageLost(), !m.Status.Ready && m.Status.Problem != "":
		return CopyFailed
	case !m.Verified():
		return CopyUnverified
	}
	return CopyUsable
}

func (s *Snapshot) intact(m *PoolMember) bool { return s.ownState(m) == CopyUsable }

// imageFault returns why the copy on a ready primary node must not be used, or "".
func (s *Snapshot) imageFault(v *Volume, n *Node) string {
	switch m, newer := v.Pool.Primary(), v.Pool.Successor(); {
	case newer != nil:
		return fmt.Sprintf("node %s has newer data than its primary node %s", s.nodeName(newer.NodeID), n.Name)
	case m.Status.DiskFailed:
		return fmt.Sprintf("the disk of its primary node %s has failed", n.Name)
	case v.Pool.Created && s.ownState(m) == CopyFailed:
		return fmt.Sprintf("its primary node %s cannot use it: %s", n.Name, m.Status.Problem)
	}
	return ""
}

// RecoveredCopy returns the member whose data is newer than that of any replica, or nil. Only an operator can make it
// the primary.
func (s *Snapshot) RecoveredCopy(v *Volume) *PoolMember {
	for i := range v.Pool.Members {
		if m := &v.Pool.Members[i]; v.Pool.HasPrimaryImage(m) && s.ownState(m) == CopyUnverified {
			return m
		}
	}
	return v.Pool.Successor()
}

// noteCopyFaults acts on a report that has changed a volume from old to v.
func (t *tx) noteCopyFaults(old, v *Volume) {
	if t.next.meta.Level < feature.PoolCopies {
		return
	}

	for _, m := range v.Pool.Replicas() {
		if m.Status.Problem == "" {
			m.FailingSince = 0
		} else if m.FailingSince == 0 {
			m.FailingSince = t.next.Date(t.now)
		}
	}

	if m := v.Pool.Successor(); m != nil && m.NodeID != v.NodeID && old.Pool.Successor() == nil {
		t.stopPrimaryUsers(v, fmt.Sprintf("node %s has newer data of volume %q", t.next.nodeName(m.NodeID), v.Name))
	}
}

// ReplicaLoss returns an upper bound of what a failover to a member would lose at a date.
func (s *Snapshot) ReplicaLoss(v *Volume, m *PoolMember, date int64) PoolLoss {
	loss := PoolLoss{Replica: m.NodeID, Since: m.AsOf}
	if m.AsOf != 0 {
		loss.AtMost = time.Duration(max(0, s.lastWrite(v, date)-m.AsOf))
	}
	return loss
}

// WithinMaxLoss reports whether a failover to a member at a cluster time is known to lose no more than is allowed.
func (s *Snapshot) WithinMaxLoss(v *Volume, m *PoolMember, now int64) bool {
	misdated := s.meta.Level >= feature.DateChanges && m.AsOf > s.Date(now)+int64(minDateJump)
	return m.AsOf != 0 && !misdated && s.ReplicaLoss(v, m, s.Date(now)).AtMost <= v.Pool.Policy.LossLimit()
}

// lastWrite returns the latest date, up to the given one, at which a task may have written to a pool volume.
func (s *Snapshot) lastWrite(v *Volume, date int64) int64 {
	if m := v.Pool.Primary(); s.ownState(m) == CopyFailed && m.MissingSince != 0 {
		date = min(date, s.LatestDate(m.MissingSince))
	}
	if at, ended := s.writersEnded(v); ended {
		return min(date, s.LatestDate(at))
	}
	return s.lastWriteByNode(v, date)
}

// writersEnded returns the cluster time by which all writers of a pool volume had stopped. That is known only if the
// last one is a singleton whose job has wanted to run since: an unused volume can be written without an allocation.
func (s *Snapshot) writersEnded(v *Volume) (at int64, known bool) {
	key, offline := v.Key(), s.ownState(v.Pool.Primary()) == CopyOffline
	var last *Alloc
	for a := range s.AllocsByNode(v.NodeID) {
		mayHaveStarted := a.HasStarted() || offline && !a.TerminalClient()
		if !mayHaveStarted || len(s.appendWriter(nil, a, key)) == 0 {
			continue
		}

		end := a.ClientModifyTime
		if a.Fenced && a.StopCause().Code == cause.Fenced {
			end = a.DesiredTime
		} else if !a.TerminalClient() {
			return 0, false
		}
		if end >= at {
			at, last = end, a
		}
	}
	if last == nil || !last.Singleton {
		return 0, false
	}

	j := s.Job(last.Namespace, last.JobID)
	if j == nil || j.Stop || j.Version != last.JobVersion || RunsToEnd(j.Type) {
		return 0, false
	}
	g := j.Group(last.TaskGroup)
	return at, g != nil && last.Index < j.CountInForce(g)
}

// lastWriteByNode is like lastWrite, but assumes that a node writes for as long as it is ready.
func (s *Snapshot) lastWriteByNode(v *Volume, date int64) int64 {
	n := s.Node(v.NodeID)
	if n == nil || n.Status == NodeStatusReady {
		return date
	}
	last := s.LatestDate(n.StatusUpdatedAt)
	for a := range s.AllocsByNode(n.ID) {
		switch {
		case a.TerminalClient() || !s.usesImage(a, v.Key()):
		case s.meta.Level >= feature.PoolCopies && len(s.appendWriter(nil, a, v.Key())) == 0: // it only reads
		case s.Fenced(a):
			last = max(last, s.LatestDate(a.DesiredTime))
		default:
			return date
		}
	}
	return min(last, date)
}

// StopsOnFailedDisk reports whether an allocation was told to stop and mounts a pool volume whose disk has failed. Its
// processes may be blocked in the kernel indefinitely, so a singleton's lease is left to expire.
func (s *Snapshot) StopsOnFailedDisk(a *Alloc) bool {
	return a.TerminalDesired() && slices.ContainsFunc(s.volumeRequests(a), func(r VolumeRequest) bool {
		v := s.Volume(s.volumeKeyOf(a, &r))
		if v == nil || v.Pool == nil {
			return false
		}
		m := v.Pool.Member(a.NodeID)
		return m != nil && m.Status.DiskFailed
	})
}
