package cli

import (
	"context"
	"fmt"
	"sort"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// JobFlagUsage is the help text of --job, which keeps an argument from being read as an allocation ID prefix.
const JobFlagUsage = "treat the first argument as a job ID, never as an allocation ID"

// ResolveAlloc finds an allocation by ID, or the newest running allocation of a job. If onlyJob is set, word must
// be a job ID.
func (a *App) ResolveAlloc(ctx context.Context, c *api.Client, word string, onlyJob bool) (api.AllocListItem, error) {
	return resolveAlloc(ctx, c, word, a.selectedTask(), onlyJob, api.QueryOptions{}, func() (api.JobListItem, error) {
		return JobOrRunFinder(c)(ctx, word, api.QueryOptions{})
	})
}

// ResolveAlloc is like App.ResolveAlloc, but reads from any server if there is no leader.
func (r *Query) ResolveAlloc(ctx context.Context, c *api.Client, word string, onlyJob bool) (api.AllocListItem, error) {
	return Find(ctx, r, api.QueryOptions{}, word, allocFinder(c, onlyJob))
}

// AllocFinder returns a lookup function for Find that resolves names like ResolveAlloc, but allows stale reads.
func AllocFinder(c *api.Client) func(context.Context, string, api.QueryOptions) (api.AllocListItem, error) {
	return allocFinder(c, false)
}

func allocFinder(
	c *api.Client, onlyJob bool,
) func(context.Context, string, api.QueryOptions) (api.AllocListItem, error) {
	return func(ctx context.Context, word string, q api.QueryOptions) (api.AllocListItem, error) {
		return resolveAlloc(ctx, c, word, "", onlyJob, q, func() (api.JobListItem, error) {
			return JobOrRunFinder(c)(ctx, word, q)
		})
	}
}

// JobOrRunFinder returns a lookup function for Find that resolves a periodic or parameterized job to its newest run
// that has been placed.
func JobOrRunFinder(c *api.Client) func(context.Context, string, api.QueryOptions) (api.JobListItem, error) {
	return func(ctx context.Context, word string, q api.QueryOptions) (api.JobListItem, error) {
		job, err := c.FindJob(ctx, word, q)
		if err != nil || !job.Periodic && !job.ParameterizedJob {
			return job, err
		}

		q.Namespace = job.Namespace
		runs, _, err := c.RunsOf(ctx, job.ID, q)
		for _, run := range runs {
			if run.CreateIndex > job.CreateIndex && wasPlaced(&run) {
				job = run
			}
		}
		return job, err
	}
}

func wasPlaced(job *api.JobListItem) bool {
	for _, g := range job.JobSummary.Summary {
		if g.Starting+g.Running+g.Complete+g.Failed+g.Lost+g.Unknown > 0 {
			return true
		}
	}
	return false
}

// ResolveAllocForWrite is like ResolveAlloc, but requires the full name of a job. Commands that modify an
// allocation use it.
func (a *App) ResolveAllocForWrite(ctx context.Context, c *api.Client, word string,
	onlyJob bool) (api.AllocListItem, error) {
	return resolveAlloc(ctx, c, word, a.selectedTask(), onlyJob, api.QueryOptions{}, func() (api.JobListItem, error) {
		return a.ResolveJobForWrite(ctx, c, word)
	})
}

// selectedTask returns the value of the command's --task flag, which also selects among the groups of a job.
func (a *App) selectedTask() string {
	if a.Cmd == nil {
		return ""
	}
	task, _ := a.Cmd.Flags().GetString("task") // empty if the command has no such flag
	return task
}

func resolveAlloc(
	ctx context.Context, c *api.Client, word, task string, onlyJob bool, q api.QueryOptions,
	findJob func() (api.JobListItem, error),
) (api.AllocListItem, error) {
	if !onlyJob {
		shadowed, err := JobShadowsID(ctx, c, word, q)
		if err != nil {
			return api.AllocListItem{}, err
		}
		if !shadowed {
			x, err := c.FindAllocation(ctx, word, q)
			if err == nil {
				return x, rejectGroupName(ctx, c, word, x, q)
			}
			if !IsNotFound(err) {
				return x, err
			}
		}
	}

	job, err := findJob()
	if IsNotFound(err) {
		return api.AllocListItem{}, api.NewError(api.CodeNotFound,
			"list them with `drover alloc status` and `drover job status`", "no allocation or job matches %q", word)
	}
	if err != nil {
		return api.AllocListItem{}, err
	}
	return newestAlloc(ctx, c, job, task, q)
}

// newestAlloc returns the newest running allocation of a job, or the newest allocation if none is running. It
// prefers those that have the task.
func newestAlloc(
	ctx context.Context, c *api.Client, job api.JobListItem, task string, q api.QueryOptions,
) (api.AllocListItem, error) {
	q.Namespace = job.Namespace
	allocs, _, err := api.All(ctx, JobAllocs(c, job.ID), q)
	if err != nil {
		return api.AllocListItem{}, err
	}
	if len(allocs) == 0 {
		return api.AllocListItem{}, fmt.Errorf("job %q has no allocations; see `%s`", job.ID,
			wording.Command("job why", job.Namespace, job.ID))
	}
	sort.SliceStable(allocs, func(i, j int) bool {
		_, hasI := allocs[i].TaskStates[task]
		if _, hasJ := allocs[j].TaskStates[task]; hasI != hasJ {
			return hasI
		}
		ri := allocs[i].ClientStatus == state.ClientRunning
		rj := allocs[j].ClientStatus == state.ClientRunning
		if ri != rj {
			return ri
		}
		return allocs[i].CreateIndex > allocs[j].CreateIndex
	})
	return allocs[0], nil
}
