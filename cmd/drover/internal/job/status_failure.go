package job

import (
	"context"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// findCrash calls alloc.ReadCrash with queries that honor --stale and --watch.
func findCrash(
	ctx context.Context, r *cli.Query, c *api.Client, q api.QueryOptions, failed []api.AllocListItem,
) (*alloc.Crash, error) {
	return alloc.ReadCrash(failed, func(id string) (*api.AllocView, error) {
		return cli.FetchOne(ctx, r, q, id, c.Allocation)
	})
}

// findFailure returns the most recent task failure among allocs. It returns nil if no task has failed, or if the
// failure belongs to an allocation in failed, which the caller already prints.
func findFailure(
	ctx context.Context, r *cli.Query, c *api.Client, q api.QueryOptions, allocs, failed []api.AllocListItem,
) (*alloc.Failure, error) {
	last := alloc.LastFailure(allocs)
	if last == nil || slices.ContainsFunc(failed, func(x api.AllocListItem) bool { return x.ID == last.AllocID }) {
		return nil, nil
	}
	row, err := cli.FetchOne(ctx, r, q, last.AllocID, c.Allocation)
	if cli.IsNotFound(err) {
		return nil, nil // the allocation was garbage collected after it was listed
	}
	if err != nil {
		return nil, err
	}
	if crash := row.TaskStates[last.Task].Crash; crash != nil && crash.Time >= last.Time {
		last.CrashTail = *crash
	}
	if last.Time == 0 {
		return nil, nil // the task was only restarted on request
	}
	return last, nil
}
