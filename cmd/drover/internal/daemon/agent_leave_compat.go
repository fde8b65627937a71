package daemon

import (
	"context"
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/cmd/drover/internal/node"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// migrateAllocs empties a node on a cluster that does not support drains. It marks the node ineligible and stops each
// allocation, so that it is rescheduled. On failure it returns the remaining allocations.
func migrateAllocs(ctx context.Context, c *api.Client, n api.NodeListItem,
	out io.Writer) (remaining []api.AllocListItem,
	err error,
) {
	if _, err := c.SetEligibility(ctx, n.ID, state.NodeIneligible, api.WriteOptions{}); err != nil {
		return nil, err
	}
	stopped, lastCount := map[string]bool{}, -1
	for {
		allocs, _, err := c.NodeAllocations(ctx, n.ID, api.QueryOptions{})
		if ctx.Err() != nil {
			return remaining, context.Cause(ctx)
		} else if err != nil {
			return remaining, err
		}
		remaining = remaining[:0]
		for _, x := range allocs {
			if alloc.IsTerminal(x) {
				continue
			}
			remaining = append(remaining, x)
			if stopped[x.ID] || x.DesiredStatus != state.DesiredRun {
				continue
			}
			if _, err := c.StopAllocation(ctx, x.ID, api.WriteOptions{}); err != nil {
				return remaining, err
			}
			stopped[x.ID] = true
		}
		if len(remaining) == 0 {
			return nil, nil
		}
		if len(remaining) != lastCount {
			lastCount = len(remaining)
			fmt.Fprintf(out, "  %s remaining: %s\n", humanize.Plural(lastCount, "allocation"),
				node.AllocNames(remaining))
		}
		_ = pause.For(ctx, node.DrainPollInterval)
	}
}
