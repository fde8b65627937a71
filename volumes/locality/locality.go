package locality

import (
	"cmp"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// Location identifies the node that has an allocation's data.
type Location struct {
	Node   *state.Node
	Alloc  *state.Alloc // last writer
	Volume string       // or a path on the node, see NodePaths
}

// Volumes returns the locations of a group's data, by index. It ignores allocations of a purged job with the same
// name.
func Volumes(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]Location {
	if !g.MountsVolumes() && len(mountedPaths(job, g, false)) == 0 {
		return nil
	}
	renamed := func(a *state.Alloc) bool {
		own := state.JobGroup{Job: snap.JobVersion(job.Namespace, job.ID, job.Version), Group: g}
		other := snap.JobGroupOf(a)
		return own.Job != nil && !state.OnEveryNode(job.Type) && snap.Interchanged(job, own, other) &&
			other.Job.Group(g.Name) == nil
	}

	var own []*state.Alloc
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		if a.CreateIndex >= job.CreateIndex && (a.TaskGroup == g.Name || renamed(a)) {
			own = append(own, a)
		}
	}
	locations, inherited := lastWriters(snap, own, g), lastWriters(snap, snap.ReplacedAllocs(job, g), g)
	if locations == nil && inherited == nil {
		project := cmp.Or(snap.Job(job.Namespace, job.ScheduleOf), job)
		if shared := sharedData(snap, project, g); shared != nil {
			return shared
		}
		return relatedData(snap, job, g)
	}

	if inherited == nil || state.OnEveryNode(job.Type) {
		return locations
	}
	maps.Copy(inherited, locations)
	return inherited
}

// relatedData returns where a group that has not written to its volumes finds their data: a one-off job at its parent,
// and any other job at its before_deploy command.
func relatedData(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]Location {
	if parent := snap.Job(job.Namespace, job.ParentID); job.OneOff != nil && parent != nil {
		return Volumes(snap, parent, cmp.Or(parent.Group(g.Name), g))
	}

	var allocs []*state.Alloc
	for run := range snap.OneOffs(job.Namespace, job.ID) {
		if run.OneOff.Kind == state.OneOffBefore && !run.Purge && run.Group(g.Name) != nil {
			allocs = slices.AppendSeq(allocs, snap.AllocsByJob(run.Namespace, run.ID))
		}
	}
	return lastWriters(snap, allocs, g)
}

// lastWriters returns where the newest of the allocations at each index has written to a volume of g, or nil.
func lastWriters(snap *state.Snapshot, allocs []*state.Alloc, g *state.TaskGroup) (locations map[int]Location) {
	for _, a := range allocs {
		if last, has := locations[a.Index]; has && order.Newer(last.Alloc, a) {
			continue
		}
		if n, volume := writtenVolume(snap, a, g); volume != "" {
			if locations == nil {
				locations = map[int]Location{}
			}
			locations[a.Index] = Location{Node: cmp.Or(snap.RestoredNode(a), n), Alloc: a, Volume: volume}
		}
	}
	return locations
}

// writtenVolume returns a volume that an allocation has written to and that the group still writes to, and its node.
// The name is "" if no such volume exists.
func writtenVolume(snap *state.Snapshot, a *state.Alloc, g *state.TaskGroup) (*state.Node, string) {
	n := snap.Node(a.NodeID)
	if n == nil {
		return nil, ""
	}
	current := slices.DeleteFunc(g.KeptOn(n, a.Index), func(name string) bool {
		return snap.Volume(snap.VolumeKey(a.Namespace, name, true)) != nil
	})
	old := snap.JobGroupOf(a)
	if old.Group == nil || !a.HasStarted() {
		return nil, ""
	}

	for _, name := range old.Group.KeptOn(n, a.Index) {
		if slices.Contains(current, name) {
			return n, name
		}
	}
	for _, dir := range NodePaths(old.Job, old.Group) {
		if slices.ContainsFunc(NodePaths(old.Job, g), func(other string) bool { return overlap(dir, other) }) {
			return n, dir
		}
	}
	return nil, ""
}

// DiskHolders returns the allocations that last wrote to a group's sticky disks, by index. A canary's disk counts
// only once it is promoted.
func DiskHolders(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]*state.Alloc {
	if !g.EphemeralDisk.Sticky {
		return nil
	}
	return lastStarted(snap, job, g)
}

// lastStarted returns the newest allocation that has started at each index of a group, other than canaries.
func lastStarted(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]*state.Alloc {
	holders := map[int]*state.Alloc{}
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		if a.TaskGroup != g.Name || a.CreateIndex < job.CreateIndex || !a.HasStarted() || a.Canary {
			continue
		}
		if last := holders[a.Index]; last == nil || order.Newer(a, last) {
			holders[a.Index] = a
		}
	}
	return holders
}
