package state

import (
	"maps"
	"slices"
)

// VolumeUnits returns the unit of each pool, directory and named volume that a job writes to, even a stopped one. A
// unit lists the sorted keys of an allocation's volumes, and allocations that share a volume share a unit. The named
// volumes are those of one node. Volumes for which include is false are ignored.
func (s *Snapshot) VolumeUnits(nodeID string, include func(key string) bool) map[string][]string {
	units := map[string][]string{}
	for j := range s.Jobs() {
		for _, keys := range s.writtenSets(j, nodeID) {
			var unit []string
			for _, key := range keys {
				if include(key) {
					unit = append(append(unit, key), units[key]...)
				}
			}

			unit = sortedSet(unit)
			for _, key := range unit {
				units[key] = unit
			}
		}
	}
	return units
}

// writtenSets returns the keys of the volumes that each allocation of a job writes to.
func (s *Snapshot) writtenSets(j *Job, nodeID string) (sets [][]string) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if j.Purge || !g.mayMountVolumes() || RunsToEnd(j.Type) && s.JobStatus(j) == JobStatusDead {
			continue
		}

		requests, indexes := j.volumeRequestsOn(g, s.Node(nodeID)), map[int]bool{0: true}
		if slices.ContainsFunc(requests, func(r VolumeRequest) bool { return r.PerAlloc }) {
			for index := range min(j.CountInForce(g), maxIndexedVolumes) {
				indexes[index] = true
			}
			for a := range s.AllocsByJob(j.Namespace, j.ID) { // it may have been scaled down for the restore
				if a.TaskGroup == g.Name {
					indexes[a.Index] = true
				}
			}
		}

		for _, index := range slices.Sorted(maps.Keys(indexes)) {
			sets = append(sets, s.writtenKeys(j.Namespace, requests, index, nodeID))
		}
	}
	return sets
}

// writtenKeys omits the named volumes if another volume ties the allocation to a different node.
func (s *Snapshot) writtenKeys(namespace string, requests []VolumeRequest, index int, nodeID string) (keys []string) {
	var named []string
	var elsewhere bool
	for _, r := range requests {
		key := s.VolumeKey(namespace, r.SourceOf(index), r.Named())
		switch v := s.Volume(key); {
		case r.ReadOnly, r.At != "", r.Dynamic(), v != nil && v.Remote():
		case v != nil:
			keys = append(keys, key)
			elsewhere = elsewhere || v.NodeID != "" && v.NodeID != nodeID
		case s.OffersHostVolume(key):
		case r.Named():
			named = append(named, key)
		default: // it has been deleted
			keys = append(keys, key)
		}
	}

	if elsewhere {
		return keys
	}
	return append(keys, named...)
}
