package locality

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// Publishers returns the newest allocations of a job that have had one of a group's static ports, by index. A renamed
// service takes over their nodes. It returns nil unless the group follows Docker.
func Publishers(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]*state.Alloc {
	ports := StaticPorts(g)
	if !FollowsDocker(job, g) || len(ports) == 0 {
		return nil
	}

	isOwn := func(port int) bool { return slices.Contains(ports, port) }
	newest := map[int]*state.Alloc{}
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		old := snap.JobGroupOf(a).Group
		if old == nil || a.CreateIndex < job.CreateIndex || !a.HasStarted() {
			continue
		}

		last := newest[a.Index]
		if slices.ContainsFunc(StaticPorts(old), isOwn) && (last == nil || order.Newer(a, last)) {
			newest[a.Index] = a
		}
	}
	return newest
}

// StaticPorts returns the numbers of the ports that a group reserves on its node.
func StaticPorts(g *state.TaskGroup) (ports []int) {
	for _, n := range g.Networks {
		for _, p := range n.ReservedPorts {
			ports = append(ports, p.Value)
		}
	}
	return ports
}
