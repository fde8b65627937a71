package job

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// selectAllocs returns the allocations to restart, sorted by dependencies, task group and index.
func (r *Restarter) selectAllocs(ctx context.Context) ([]api.AllocListItem, error) {
	all, err := r.allocs(ctx)
	if err != nil {
		return nil, err
	}
	view, _, err := r.Client.Job(ctx, r.Job.ID, api.QueryOptions{Namespace: r.Job.Namespace})
	if err != nil {
		return nil, err
	}
	r.spec = view.Job

	depth := map[string]int{}
	for _, g := range r.spec.TaskGroups {
		depth[g.Name] = len(r.spec.OrderedDependencies(g.Name))
	}
	holdsSlot := map[string]bool{}
	for _, s := range slotsOf(all) {
		holdsSlot[s.alloc.ID] = true
	}

	out := slices.DeleteFunc(all, func(x api.AllocListItem) bool {
		running := x.DesiredStatus == state.DesiredRun && x.ClientStatus == state.ClientRunning
		selected := len(r.groups) == 0 || slices.Contains(r.groups, x.TaskGroup)

		// A canary or a replacement that has failed is retried too, although another allocation fills its slot.
		isRetried := !state.RunsToEnd(r.spec.Type) && hasFailed(x) && x.JobVersion == r.spec.Version
		awaited := holdsSlot[x.ID] || isRetried
		return !selected || (!running && !(awaited && r.startsAgain(x)))
	})
	out = r.withNamedTasks(out)

	// Failed allocations come first, because they use up the disruption budget that the others need.
	turn := func(x api.AllocListItem) int {
		if hasFailed(x) {
			return 0
		}
		return 1
	}
	slices.SortFunc(out, func(a, b api.AllocListItem) int {
		return cmp.Or(depth[a.TaskGroup]-depth[b.TaskGroup], turn(a)-turn(b), cmp.Compare(a.TaskGroup, b.TaskGroup),
			a.Index-b.Index)
	})
	r.selected = out
	return out, nil
}

// hasFailed reports whether an allocation has failed and has not been replaced.
func hasFailed(x api.AllocListItem) bool {
	return x.DesiredStatus == state.DesiredRun && x.ClientStatus == state.ClientFailed
}

// withNamedTasks omits the allocations that have none of the named tasks. If none has one, it returns them all, so that
// the first restart fails with a list of the tasks.
func (r *Restarter) withNamedTasks(all []api.AllocListItem) []api.AllocListItem {
	matching := slices.DeleteFunc(slices.Clone(all), func(x api.AllocListItem) bool {
		return !slices.ContainsFunc(r.tasks, func(name string) bool { return r.mayHaveTask(x, name) })
	})

	if len(r.tasks) == 0 || len(matching) == 0 {
		return all
	}
	return matching
}

// tasksOf returns the tasks to restart in an allocation, where "" means all. It keeps a name that no selected
// allocation has, so that the restart fails.
func (r *Restarter) tasksOf(x api.AllocListItem) []string {
	if len(r.tasks) == 0 {
		return []string{""}
	}

	return slices.DeleteFunc(slices.Clone(r.tasks), func(name string) bool {
		has := func(y api.AllocListItem) bool { return r.mayHaveTask(y, name) }
		return !has(x) && slices.ContainsFunc(r.selected, has)
	})
}

// mayHaveTask reports whether an allocation's group has a task, or is no longer in the job.
func (r *Restarter) mayHaveTask(x api.AllocListItem, name string) bool {
	g := r.spec.Group(x.TaskGroup)
	return g == nil || g.Task(name) != nil
}

// startsAgain reports whether an allocation is replaced because it has failed, or because tasks with
// restart.on_failure have exited. Completed work is repeated only if its group was named.
func (r *Restarter) startsAgain(x api.AllocListItem) bool {
	switch {
	case len(r.tasks) > 0:
		return false
	case x.ClientStatus == state.ClientRunning:
		return verdict.HasFailedTask(r.spec.Group(x.TaskGroup), x.TaskStates)
	case x.ClientStatus == state.ClientComplete:
		return hasExited(r.spec, x) && len(r.groups) > 0
	}
	return x.ClientStatus == state.ClientFailed && (!state.RunsToEnd(r.spec.Type) || hasExited(r.spec, x))
}

// deployNewest has the cluster deploy the newest builds that the selected tasks ask for. It returns the allocations
// that this deployment does not replace.
func (r *Restarter) deployNewest(
	ctx context.Context, allocs []api.AllocListItem,
) (left []api.AllocListItem, deployed bool, err error) {
	if !imageshare.HasPinnedNewest(r.spec) {
		return allocs, false, nil
	}

	req := &api.JobPullRequest{Groups: r.groups, Tasks: r.tasks}
	resp, err := r.Client.PullJob(ctx, r.Job.ID, req, api.WriteOptions{Namespace: r.Job.Namespace})
	if err != nil {
		return nil, false, err
	}

	for _, w := range resp.Warnings {
		fmt.Fprintln(r.app.Err, "Warning:", w)
	}
	if !resp.Changed {
		return allocs, false, nil
	}

	writePins(r.app.Out, resp.Pins)
	fmt.Fprintf(r.app.Out, "Deploying the newest build as version %d of job %q.\n", resp.Version, r.Job.ID)
	monitor := MonitorOptions{Timeout: r.timeout, verbose: r.verbose}
	if err := monitor.Monitor(ctx, r.app, r.Client, resp, r.started); err != nil {
		return nil, false, err
	}
	return slices.DeleteFunc(slices.Clone(allocs), func(x api.AllocListItem) bool {
		return slices.ContainsFunc(resp.Pins, func(p api.ImagePin) bool { return p.TaskGroup == x.TaskGroup })
	}), true, nil
}
