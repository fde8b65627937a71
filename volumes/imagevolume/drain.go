package imagevolume

import (
	"github.com/drover-io/drover/state"
)

// Occupant is a task whose VOLUME directories would get volumes if its job were started again. Until then, they do not
// follow it to another node.
type Occupant struct {
	Alloc *state.Alloc
	Task  *state.Task
}

// Occupants returns such tasks of the live allocations on a node. Only the node knows whether they have a VOLUME.
func Occupants(snap *state.Snapshot, nodeID string) (all []Occupant) {
	for a := range snap.AllocsByNode(nodeID) {
		job := snap.Job(a.Namespace, a.JobID)
		if job == nil || job.Stop || !snap.Live(a) || Absent(a) {
			continue
		}

		r, g := newRule(snap, job), job.Group(a.TaskGroup)
		if r == nil || g == nil || !r.gainsVolumes(g) {
			continue
		}
		if last := r.resident(g); last == nil || last.ID != a.ID {
			continue
		}

		// After a failed first update, the job has volumes that its allocation does not mount.
		if version := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion); version != nil {
			g = version.Group(a.TaskGroup)
		}
		for i := 0; g != nil && i < len(g.Tasks); i++ {
			if t := &g.Tasks[i]; r.keepsImageVolumes(t) {
				all = append(all, Occupant{Alloc: a, Task: t})
			}
		}
	}
	return all
}

// Unsaved reports whether one of the VOLUME directories that the task's image declares has data and no volume. If they
// are not known, the allocation's last report decides.
func (o Occupant) Unsaved(declared []string, known bool) bool {
	mounted := mountedPaths(o.Task)
	if !known {
		return len(mounted) == 0 && Kept(o.Alloc)
	}

	count := len(mounted)
	return len(addPaths(mounted, o.Task, declared)) > count
}
