package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// WritesData reports whether a task of the group mounts one of its volumes for writing. Unlike Writes, it leaves out
// what only the node writes, and the copies of the job's own configuration files.
func (g *TaskGroup) WritesData(volume string) bool {
	writes := func(m VolumeMount) bool { return m.Volume == volume && !m.ReadOnly && m.CopyFrom == "" }
	mounts := func(t Task) bool { return slices.ContainsFunc(t.VolumeMounts, writes) }
	return g.Writes(volume) && slices.ContainsFunc(g.Tasks, mounts)
}

// WritersOf returns how many allocations of a service's group may write data to each volume, by key.
func (s *Snapshot) WritersOf(j *Job, g *TaskGroup) map[string]int {
	writers := map[string]int{}
	for label, r := range g.Volumes {
		if j.Type == JobTypeService && !r.PerAlloc && g.WritesData(label) {
			writers[s.VolumeKey(j.Namespace, r.Source, false)] = max(1, g.MaxCount())
		}
	}
	return writers
}

// recordWriters sets Volume.HadOneWriter for the volumes of a job that is being deleted.
func (t *tx) recordWriters(j *Job) {
	if t.next.meta.Level < feature.GrowingVolumes {
		return
	}

	most := map[string]int{}
	for i := range j.TaskGroups {
		for key, n := range t.next.WritersOf(j, &j.TaskGroups[i]) {
			most[key] = max(most[key], n)
		}
	}

	for _, key := range sortedKeys(most) {
		if old := t.next.Volume(key); old != nil && !old.Remote() && old.HadOneWriter != (most[key] == 1) {
			v := *old
			v.HadOneWriter = most[key] == 1
			t.putVolume(&v)
		}
	}
}
