package job

import (
	"context"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// findCrash is readCrash with --stale and --watch.
func findCrash(
	ctx context.Context, r *cli.Query, c *api.Client, q api.QueryOptions, failed []api.AllocListItem,
) (*alloc.Crash, error) {
	return alloc.ReadCrash(failed, func(id string) (*api.AllocView, error) {
		return cli.Fetch(r, q, func(q api.QueryOptions) (*api.AllocView, api.QueryMeta, error) {
			return c.Allocation(ctx, id, q)
		})
	})
}

// findFailure reads the last failure among the allocations. It returns nil if there is none, or if it is that of an
// allocation in failed, which is shown anyway.
func findFailure(
	ctx context.Context, r *cli.Query, c *api.Client, q api.QueryOptions, allocs, failed []api.AllocListItem,
) (*alloc.Failure, error) {
	last := alloc.LastFailure(allocs)
	if last == nil || slices.ContainsFunc(failed, func(x api.AllocListItem) bool { return x.ID == last.AllocID }) {
		return nil, nil
	}
	row, err := cli.Fetch(r, q, func(q api.QueryOptions) (*api.AllocView, api.QueryMeta, error) {
		return c.Allocation(ctx, last.AllocID, q)
	})
	if cli.IsNotFound(err) {
		return nil, nil // it was collected since it was listed
	}
	if err != nil {
		return nil, err
	}
	if crash := row.TaskStates[last.Task].Crash; crash != nil && crash.Time >= last.Time {
		last.CrashTail = *crash
	}
	if last.Time == 0 {
		return nil, nil // its restarts were requested
	}
	return last, nil
}
