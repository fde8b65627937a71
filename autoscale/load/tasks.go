package load

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/state"
)

// CollectTasks measures the running allocations among allocs. It returns the highest usage of each resource of each
// task, in the unit of the task's request, and omits what it cannot measure. A Collector must be used either for
// Collect or for CollectTasks.
func (c *Collector) CollectTasks(
	ctx context.Context, snap *state.Snapshot, allocs []*state.Alloc,
) map[autoscale.ResourceKey]float64 {
	r := round{snap: snap, reports: map[string]*report{}}
	for _, a := range allocs {
		if n := snap.Node(a.NodeID); n != nil && a.IsToRun() && a.ClientStatus == state.ClientRunning {
			request := &r.reportOf(n).request
			if request.Allocs == nil {
				request.Allocs = []api.AllocQuery{{Tasks: true}}
			}
			request.Allocs[0].IDs = append(request.Allocs[0].IDs, a.ID)
		}
	}
	c.fetchAll(ctx, r.reports)
	highest := map[autoscale.ResourceKey]float64{}
	for _, a := range allocs {
		if node := r.reports[a.NodeID]; node != nil && node.err == nil {
			node.addTasks(highest, snap, a)
		}
	}
	return highest
}

// addTasks adds the usage of an allocation's tasks to highest.
func (r *report) addTasks(highest map[autoscale.ResourceKey]float64, snap *state.Snapshot, a *state.Alloc) {
	g := snap.Job(a.Namespace, a.JobID).Group(a.TaskGroup)
	group := autoscale.Key{Namespace: a.Namespace, Job: a.JobID, Group: a.TaskGroup}
	seconds, err := r.elapsed()
	countsCPU := err == nil && snap.Ready(a) // starting tasks often use all the CPU that they can get
	for name, now := range r.current.Allocs[a.ID].Tasks {
		k := autoscale.ResourceKey{Key: group, Task: name, Resource: state.ScaleMemory}
		highest[k] = max(highest[k], float64(now.MemoryBytes)/(1<<20))
		if !countsCPU || g.Task(name) == nil {
			continue
		}
		if before, found := r.previous.Allocs[a.ID].Tasks[name]; found && now.CPU >= before.CPU {
			k.Resource = state.ScaleCPU
			highest[k] = max(highest[k], cpuAmount((now.CPU-before.CPU).Seconds()/seconds, g.Task(name), r.node))
		}
	}
}

// cpuAmount converts a number of cores on a node to the unit of a task's request. Reserved cores count in millicores.
func cpuAmount(cores float64, t *state.Task, n *state.Node) float64 {
	if t.Resources.CPU == 0 {
		return cores * 1000
	}
	return cores * float64(n.Resources.MHzPerCore)
}
