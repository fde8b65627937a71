package locality

import (
	"path"
	"slices"

	"github.com/drover-io/drover/state"
)

// SharedPath is a path on the node that one group of a job writes to, and another one mounts.
type SharedPath struct{ Path, Writer string }

// SharedPaths returns the NodePaths of the job's other groups that a group mounts, even read-only. Groups with replicas
// are not meant for one node, and do not count. g may be nil.
func SharedPaths(job *state.Job, g *state.TaskGroup) (shared []SharedPath) {
	if g == nil || g.Count != 1 {
		return nil
	}

	// A service that mounts the root directory inspects its node, whichever that is.
	own := slices.DeleteFunc(mountedPaths(job, g, false), func(dir string) bool { return path.Dir(dir) == dir })
	for i := 0; i < len(job.TaskGroups) && len(own) > 0; i++ {
		other := &job.TaskGroups[i]
		if other.Name == g.Name || other.Count != 1 {
			continue
		}

		for _, dir := range NodePaths(job, other) {
			if slices.ContainsFunc(own, func(mounted string) bool { return overlap(dir, mounted) }) {
				shared = append(shared, SharedPath{Path: dir, Writer: other.Name})
			}
		}
	}
	return shared
}

// sharedData returns where another group has written to a path that g mounts, or nil. A group that only reads waits
// for that node too: on any other, it would find an empty directory.
func sharedData(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]Location {
	for _, shared := range SharedPaths(job, g) {
		var allocs []*state.Alloc
		for a := range snap.AllocsByJob(job.Namespace, job.ID) {
			if a.CreateIndex >= job.CreateIndex && a.TaskGroup == shared.Writer {
				allocs = append(allocs, a)
			}
		}

		if at, ok := lastWriters(snap, allocs, job.Group(shared.Writer))[0]; ok {
			at.Volume = shared.Path
			return map[int]Location{0: at}
		}
	}
	return nil
}
