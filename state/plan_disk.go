package state

import "github.com/drover-io/drover/state/feature"

// InheritsDisk reports whether a new allocation of a group may take over the disk reservation of a predecessor on a
// node that lacks the space for another one. An index of -1 stands for any of the group's allocations.
//
// From level 6 on, system jobs and groups that keep data may, because they cannot simply run elsewhere. So may a
// service with the default size, which is only nominal, if the node has lost the space that the predecessor had. A
// service that reserves nothing needs no predecessor, unless the disk is full.
func (s *Snapshot) InheritsDisk(j *Job, g *TaskGroup, index int, nodeID string) bool {
	if s.needsNoDisk(j, g, nodeID) {
		return true
	}

	tiedToNode := j.Type == JobTypeSystem || g.KeepsData()
	nominal := j.Type == JobTypeService && g.EphemeralDisk.SizeMB == DefaultDiskMB
	if s.meta.Level < feature.NodeDisk || !(tiedToNode || nominal) {
		return false
	}

	for a := range s.AllocsByNode(nodeID) {
		sameGroup := a.Namespace == j.Namespace && a.JobID == j.ID && a.TaskGroup == g.Name
		sameIndex := index < 0 || a.Index == index
		if !sameGroup || !sameIndex || a.Resources.DiskMB < g.EphemeralDisk.SizeMB {
			continue
		}
		if tiedToNode || s.lostDiskSpace(a) {
			return true
		}
	}
	return false
}

// needsNoDisk reports whether a service reserves no space, and the node's disk is not full.
func (s *Snapshot) needsNoDisk(j *Job, g *TaskGroup, nodeID string) bool {
	if j.Type != JobTypeService || g.EphemeralDisk.SizeMB != 0 || s.meta.Level < feature.UnreservedDisk {
		return false
	}

	n := s.Node(nodeID)
	return n != nil && n.Resources.DiskMB > 0
}

// lostDiskSpace reports whether an allocation's node no longer has the space for its reservation, but is not full.
func (s *Snapshot) lostDiskSpace(a *Alloc) bool {
	n := s.Node(a.NodeID)
	if n == nil || n.Resources.DiskMB == 0 || a.DesiredStatus == DesiredEvict {
		return false
	}

	held := s.HeldOn(n.ID).DiskMB
	if !s.Holds(a) {
		held += a.Resources.DiskMB
	}
	return held > n.Resources.DiskMB
}
