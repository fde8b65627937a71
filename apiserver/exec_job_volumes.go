package apiserver

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// unlocatedVolume returns a writable volume of which several nodes have separate copies, if a service has not chosen
// one of them yet. A temporary container cannot make that choice, because it leaves no record.
func unlocatedVolume(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) string {
	if job.Type != state.JobTypeService || !g.MountsVolumes() || hasStarted(snap, job, g) {
		return ""
	}

	firstNode := map[string]string{}
	for n := range snap.PresentNodes() {
		for _, name := range g.KeptOn(n, 0) {
			isCreated := snap.Volume(snap.VolumeKey(job.Namespace, name, true)) != nil
			if other, seen := firstNode[name]; seen && other != n.ID && !isCreated {
				return name
			}
			firstNode[name] = n.ID
		}
	}
	return ""
}

// hasStarted reports whether a group, its before_deploy command or a group that it replaces has run.
func hasStarted(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) bool {
	allocs := slices.Collect(snap.AllocsByJob(job.Namespace, job.ID))
	for run := range snap.OneOffs(job.Namespace, job.ID) {
		if run.OneOff.Kind == state.OneOffBefore {
			allocs = slices.AppendSeq(allocs, snap.AllocsByJob(run.Namespace, run.ID))
		}
	}

	allocs = slices.DeleteFunc(allocs, func(a *state.Alloc) bool { return a.TaskGroup != g.Name })
	return slices.ContainsFunc(append(allocs, snap.ReplacedAllocs(job, g)...), (*state.Alloc).HasStarted)
}
