package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// GrowsVolumes reports whether a new volume without a size is a pool volume on a node, which may be nil. On other nodes
// it is a directory.
func (s *Snapshot) GrowsVolumes(n *Node) bool {
	supported := n != nil && min(s.meta.Level, n.Level) >= feature.GrowingVolumes
	return supported && n.Resources.PoolMB > 0
}

// StoresData reports whether a task of the job can write to the volume with a name. A single file that the job supplies
// does not count, because a storage pool would reserve far more than its size.
func (j *Job) StoresData(volume string) bool {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			t := &g.Tasks[k]
			writes := func(m VolumeMount) bool {
				r := g.Volumes[m.Volume]
				return r.names(volume) && !r.ReadOnly && r.At == "" && !m.ReadOnly && !t.suppliesFile(m)
			}
			if slices.ContainsFunc(t.VolumeMounts, writes) {
				return true
			}
		}
	}
	return false
}

// suppliesFile reports whether a mount is of one file, which is copied from a template of the task.
func (t *Task) suppliesFile(m VolumeMount) bool {
	isSource := func(template Template) bool { return template.DestPath == m.CopyFrom }
	return m.CopyFrom != "" && m.SubPath != "" && slices.ContainsFunc(t.Templates, isSource)
}

// AsGrowing returns what a result of NewVolume becomes on a node that GrowsVolumes. It has the smallest first capacity.
func (s *Snapshot) AsGrowing(j *Job, v *Volume) *Volume {
	adoptsNamedVolume := len(s.VolumeOwner(v.Key()).Nodes) > 0
	if v.Pool != nil || adoptsNamedVolume || !j.StoresData(v.Name) {
		return v
	}

	pooled := *v
	pooled.Pool = &PoolVolume{CapacityMB: MinFirstCapacityMB, Grows: true}
	return &pooled
}

// setFirstCapacity enlarges a new volume that grows. It follows the creation of all volumes of an allocation, so that
// the first ones cannot take the space that the others need.
func (t *tx) setFirstCapacity(key string) {
	v := t.next.Volume(key)
	if v.Pool == nil || !v.Pool.Grows {
		return
	}

	first := t.next.FirstCapacityMB(v.Namespace, v.NodeID, 0)
	_ = t.updatePoolVolume(v, first, v.Pool.Policy) // without room for more, it starts at the smallest capacity
}

// setGrows changes whether the capacity of a pool volume is a limit.
func (t *tx) setGrows(key string, grows bool) {
	old := t.next.Volume(key)
	if t.next.meta.Level < feature.GrowingVolumes || old.Pool.Grows == grows {
		return
	}

	v := editPool(old)
	v.Pool.Grows = grows
	t.putPoolVolume(v)
}
