package alloc

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// maxReplicas limits the allocations that `drover logs JOB` starts with, as the servers do for `job logs`.
const maxReplicas = 200

// selectAllocs returns the allocations whose logs ref stands for. If ref is a job, it tells the user which they are.
func (o *LogOptions) selectAllocs(
	ctx context.Context, a *cli.App, c *api.Client, ref string,
) ([]api.AllocListItem, error) {
	r := &cli.Query{App: a}
	x, err := r.ResolveAlloc(ctx, c, ref, o.job)
	if err != nil {
		return nil, err
	}
	o.stale = r.Stale
	allocs := []api.AllocListItem{x}

	byJob := x.JobID == ref || !strings.HasPrefix(x.ID, ref)
	if byJob {
		all, _, err := api.All(ctx, cli.JobAllocs(c, x.JobID), api.QueryOptions{Namespace: x.Namespace, Stale: o.stale})
		if err != nil {
			return nil, err
		}
		if current := currentAllocs(all, o.task); len(current) > 0 {
			allocs = current
		}
		if o.followsJob(ctx, c, x) {
			o.after = LastChange(all)
		}
	}
	if o.previous {
		restarted := slices.IndexFunc(allocs, func(x api.AllocListItem) bool { return restartedTask(x, o.task) != "" })
		x, err = previousOf(ctx, a, c, o, allocs[max(restarted, 0)])
		return []api.AllocListItem{x}, err
	}
	if !byJob {
		return allocs, nil
	}

	limit, advice := 1, "For all, run `"+wording.Command("job logs", x.Namespace, x.JobID)+"`"
	if o.allReplicas {
		limit, advice = maxReplicas, "For others, pass a task or an allocation"
	}
	if len(allocs) > limit {
		fmt.Fprintf(a.Err, "Showing %d of %d allocations. %s.\n", limit, len(allocs), advice)
		allocs = allocs[:limit]
	}
	if o.json { // each line names its allocation
		return allocs, nil
	}
	for _, x := range allocs {
		fmt.Fprintf(a.Err, "Logs of %s (%s) on %s:\n", cli.ShortID(x.ID, o.verbose), x.Name, x.NodeName)
	}
	return allocs, nil
}

// followsJob reports whether to continue with the allocations that replace the current ones. Following work that
// finishes, such as a batch job or a prestart task, ends with that work.
func (o *LogOptions) followsJob(ctx context.Context, c *api.Client, x api.AllocListItem) bool {
	if !o.follow || !o.allReplicas || state.RunsToEnd(x.JobType) {
		return false
	}
	if o.task == "" {
		return true
	}

	job, _, err := c.Job(ctx, x.JobID, api.QueryOptions{Namespace: x.Namespace, Stale: o.stale})
	if err != nil || job.Group(x.TaskGroup) == nil {
		return true // reading the logs reports a lasting error
	}
	return !slices.ContainsFunc(job.Group(x.TaskGroup).Tasks, func(t state.Task) bool {
		return t.Name == o.task && t.Hook() != "" && !t.Lifecycle.Sidecar
	})
}

// LastChange returns the api.JobLogsRequest.After for a follower that has seen all of a job's allocations.
func LastChange(all []api.AllocListItem) uint64 {
	index := uint64(1)
	for _, x := range all {
		index = max(index, x.ModifyIndex)
	}
	return index
}

// currentAllocs returns the allocations in which a task has started and that have not ended, the lost ones that await a
// replacement, and the newest one even if it has ended in a crash. The newest version comes first, and within a version
// the newest running allocation.
func currentAllocs(all []api.AllocListItem, task string) (current []api.AllocListItem) {
	all = slices.DeleteFunc(slices.Clone(all), func(x api.AllocListItem) bool {
		return findTask(x, task, func(t state.TaskState) bool { return t.StartedAt > 0 }) == ""
	})
	slices.SortStableFunc(all, func(x, y api.AllocListItem) int { return cmp.Compare(y.CreateIndex, x.CreateIndex) })

	var running, others []api.AllocListItem
	for i, x := range all {
		crashed := x.ClientStatus == state.ClientFailed || restartedTask(x, task) != ""
		awaitsReplacement := x.ClientStatus == state.ClientLost && x.NextAllocation == ""
		switch {
		case x.ClientStatus == state.ClientRunning:
			running = append(running, x)
		case !IsTerminal(x), awaitsReplacement, i == 0 && crashed:
			others = append(others, x)
		}
	}

	current = slices.Concat(running, others)
	slices.SortStableFunc(current, func(x, y api.AllocListItem) int { return cmp.Compare(y.JobVersion, x.JobVersion) })
	return current
}

func restartedTask(x api.AllocListItem, only string) string {
	return findTask(x, only, func(t state.TaskState) bool { return t.Restarts > 0 })
}

// findTask returns the name of the first task that matches, or "". If only is set, it ignores the other tasks.
func findTask(x api.AllocListItem, only string, matches func(state.TaskState) bool) string {
	for _, name := range cli.SortedKeys(x.TaskStates) {
		if selected := only == "" || only == name; selected && matches(x.TaskStates[name]) {
			return name
		}
	}
	return ""
}
