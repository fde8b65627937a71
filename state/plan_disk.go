package state

import "github.com/drover-io/drover/internal/feature"

// InheritsDisk reports whether a new allocation of a group may take over the disk reservation of a predecessor on a
// node, however little space is free. From level 6 on, system jobs and groups that keep data may, because they cannot
// simply run elsewhere. An index of -1 stands for any of the group's allocations.
func (s *Snapshot) InheritsDisk(j *Job, g *TaskGroup, index int, nodeID string) bool {
	tiedToNode := j.Type == JobTypeSystem || g.KeepsData()
	if s.meta.Level < feature.NodeDisk || !tiedToNode {
		return false
	}

	for a := range s.AllocsByNode(nodeID) {
		sameGroup := a.Namespace == j.Namespace && a.JobID == j.ID && a.TaskGroup == g.Name
		sameIndex := index < 0 || a.Index == index
		if sameGroup && sameIndex && a.Resources.DiskMB >= g.EphemeralDisk.SizeMB {
			return true
		}
	}
	return false
}
