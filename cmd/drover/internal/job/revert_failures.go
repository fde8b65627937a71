package job

import (
	"context"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// failedVersions judges versions without deployments by their runs or allocations. Those that have been garbage
// collected are not known to have failed.
func failedVersions(ctx context.Context, c *api.Client, versions []*state.Job) (map[uint64]bool, error) {
	if len(versions) == 0 || versions[0].Rollout != nil {
		return nil, nil
	}

	job := versions[0]
	q := api.QueryOptions{Namespace: job.Namespace}
	if job.StartsRuns() {
		runs, _, err := api.All(ctx, cli.JobRuns(c, job.ID), q)
		return failedByRuns(versions, runs), err
	}
	allocs, _, err := api.All(ctx, cli.JobAllocs(c, job.ID), q)
	return failedByAllocs(allocs), err
}

// failedByRuns returns the versions that have a failing run and no complete one. versions has the newest first.
func failedByRuns(versions []*state.Job, runs []api.JobListItem) map[uint64]bool {
	failed, completed := map[uint64]bool{}, map[uint64]bool{}
	for _, run := range runs {
		i := slices.IndexFunc(versions, func(v *state.Job) bool { return v.JobModifyIndex < run.CreateIndex })
		if i < 0 {
			continue
		}

		v, code := versions[i].Version, run.JobSummary.Condition.Code
		failures := sumGroups(run.JobSummary, func(g api.GroupSummary) int { return g.Failed + g.Restarts })
		completed[v] = completed[v] || code == state.JobIsComplete
		failed[v] = (failed[v] || failures > 0) && !completed[v]
	}
	return failed
}

// failedByAllocs returns the versions in which the last attempt of some replica went wrong.
func failedByAllocs(allocs []api.AllocListItem) map[uint64]bool {
	versionOf := map[string]uint64{}
	for _, x := range allocs {
		versionOf[x.ID] = x.JobVersion
	}

	failed := map[uint64]bool{}
	for _, x := range allocs {
		next, replaced := versionOf[x.NextAllocation]
		retried := replaced && next == x.JobVersion
		if !retried && wentWrong(x) {
			failed[x.JobVersion] = true
		}
	}
	return failed
}

// wentWrong also recognizes an allocation that an update stopped before it had started or used up its restarts.
func wentWrong(x api.AllocListItem) bool {
	started := false
	for _, t := range x.TaskStates {
		started = started || t.StartedAt > 0
		recovered := slices.ContainsFunc(t.Events, func(e state.TaskEvent) bool {
			return e.Type == state.TaskEventTerminated && e.ExitCode == 0 && e.Signal == 0
		})
		if t.Restarts > 0 && !recovered && state.RunsToEnd(x.JobType) {
			return true
		}
	}
	return !started || x.ClientStatus == state.ClientFailed
}
