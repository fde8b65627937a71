package load

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/state"
)

// historyTimeout is how long a node may take to summarize its usage history.
const historyTimeout = 5 * time.Second

// TaskKey identifies a task of a job.
type TaskKey struct {
	autoscale.Key
	Task string
}

// FetchFunc sends a request to a node.
type FetchFunc = func(ctx context.Context, n *state.Node, req *api.LoadRequest) (*api.LoadResponse, error)

// Usages reads the usage history of every task of the groups from the nodes that have or had their allocations.
func Usages(ctx context.Context, fetch FetchFunc, snap *state.Snapshot,
	groups []autoscale.Group) map[TaskKey]*autoscale.Usage {
	r := round{snap: snap, reports: map[string]*report{}}
	usages := map[TaskKey]*autoscale.Usage{}
	byKey := map[autoscale.Key]autoscale.Group{}
	for _, g := range groups {
		byKey[g.Key()] = g
		current := autoscale.CurrentAllocs(snap, g)
		for _, t := range g.Tasks {
			usages[TaskKey{g.Key(), t.Name}] = &autoscale.Usage{
				CPU: map[int]int{}, OOMMemoryMB: autoscale.OOMMemory(current, t.Name),
			}
		}
		r.planHistory(g)
	}
	c := Collector{Fetch: fetch, timeout: historyTimeout}
	c.fetchAll(ctx, r.reports)
	for _, node := range r.reports {
		node.addHistory(usages, snap, byKey)
	}
	for _, u := range usages {
		u.Missing = slices.Compact(slices.Sorted(slices.Values(u.Missing)))
	}
	return usages
}

// planHistory requests the history of a group's allocations. A node that is down counts as missing even after its
// allocations have been replaced, because its history may hold the highest usage.
func (r *round) planHistory(g autoscale.Group) {
	for a := range r.snap.AllocsByJob(g.Job.Namespace, g.Job.ID) {
		n := r.snap.Node(a.NodeID)
		if a.TaskGroup == g.Name && a.CreateIndex >= g.Job.CreateIndex && n != nil {
			request := &r.reportOf(n).request
			request.History = append(request.History, a.ID)
		}
	}
}

// addHistory adds a node's response to usages, or records that it is missing.
func (r *report) addHistory(
	usages map[TaskKey]*autoscale.Usage, snap *state.Snapshot, groups map[autoscale.Key]autoscale.Group,
) {
	requested := map[string]autoscale.Group{}
	for _, id := range r.request.History {
		a := snap.Alloc(id)
		requested[id] = groups[autoscale.Key{Namespace: a.Namespace, Job: a.JobID, Group: a.TaskGroup}]
	}
	if r.err != nil {
		for _, g := range requested {
			for _, t := range g.Tasks {
				u := usages[TaskKey{g.Key(), t.Name}]
				u.Missing = append(u.Missing, r.node.Name)
			}
		}
		return
	}
	for _, s := range r.current.History {
		g, known := requested[s.AllocID]
		if !known || g.Task(s.Task) == nil {
			continue
		}
		u := usages[TaskKey{g.Key(), s.Task}]
		u.Spans = append(u.Spans, autoscale.Span{Age: s.Age, Length: s.Length})
		u.PeakMemoryMB = max(u.PeakMemoryMB, float64(s.PeakMemory)/1024)
		for milli, steps := range s.CPU {
			u.CPU[int(math.Round(cpuAmount(float64(milli)/1000, g.Task(s.Task), r.node)))] += steps
		}
	}
}

// Advice recommends resources for the tasks of the jobs.
func Advice(ctx context.Context, fetch FetchFunc, snap *state.Snapshot, jobs []*state.Job) []api.TaskAdvice {
	var groups []autoscale.Group
	for _, j := range jobs {
		for i := 0; i < len(j.TaskGroups) && !j.StartsRuns(); i++ {
			groups = append(groups, autoscale.Group{Job: j, TaskGroup: &j.TaskGroups[i]})
		}
	}
	usages := Usages(ctx, fetch, snap, groups)
	advice := []api.TaskAdvice{}
	for _, g := range groups {
		count := 0
		if !g.Job.Stop {
			count = snap.Wanted(g.Job, g.TaskGroup)
		}
		for _, t := range g.Job.ScaledGroup(g.TaskGroup).Tasks {
			u := usages[TaskKey{g.Key(), t.Name}]
			advice = append(advice, api.TaskAdvice{
				Namespace: g.Job.Namespace, JobID: g.Job.ID, TaskGroup: g.Name, Task: t.Name, Allocations: count,
				History: u.History(), MissingNodes: u.Missing, Notes: adviceNotes(&t, u),
				CPU: resourceAdvice(&t, state.ScaleCPU, u, count), Memory: resourceAdvice(&t, state.ScaleMemory, u,
					count),
			})
		}
	}
	return advice
}

func resourceAdvice(t *state.Task, resource string, u *autoscale.Usage, count int) api.ResourceAdvice {
	r := api.ResourceAdvice{Measured: u.History() > 0, Used: u.Used(resource), Advised: u.Advised(resource)}
	r.Reserved, r.Unit = t.Resources.Amount(resource)
	if cores := t.Resources.Cores; resource == state.ScaleCPU && cores > 0 {
		r.Reserved, r.Unit = cores*1000, "millicores"
		r.Advised = (r.Advised + 999) / 1000 * 1000
	}
	if r.Advised > 0 {
		r.Frees = (r.Reserved - r.Advised) * count
	}
	return r
}

func adviceNotes(t *state.Task, u *autoscale.Usage) (notes []string) {
	if history := u.History(); history < autoscale.MinHistory {
		notes = append(notes, fmt.Sprintf("too little history for advice: %dh%02dm of %.0f hours", int(history.Hours()),
			int(history.Minutes())%60, autoscale.MinHistory.Hours()))
	}
	if len(u.Missing) > 0 {
		notes = append(notes, "the usage may be higher, because these nodes did not respond: "+strings.Join(u.Missing,
			", "))
	}
	if u.OOMMemoryMB > 0 {
		notes = append(notes, fmt.Sprintf("the task was killed for lack of memory when it had %d MiB", u.OOMMemoryMB))
	}
	if t.Scaling(state.ScaleCPU) != nil || t.Scaling(state.ScaleMemory) != nil {
		notes = append(notes, "the task is scaled vertically, within the bounds of its scaling blocks")
	}
	return notes
}
