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

// moveEach empties a node without a drain: nothing new comes, and each allocation is stopped and placed again.
func moveEach(ctx context.Context, c *api.Client, n api.NodeListItem, out io.Writer) (left []api.AllocListItem,
	err error,
) {
	if _, err := c.SetEligibility(ctx, n.ID, state.NodeIneligible, api.WriteOptions{}); err != nil {
		return nil, err
	}
	asked, said := map[string]bool{}, -1
	for {
		allocs, _, err := c.NodeAllocations(ctx, n.ID, api.QueryOptions{})
		if ctx.Err() != nil {
			return left, context.Cause(ctx)
		} else if err != nil {
			return left, err
		}
		left = left[:0]
		for _, x := range allocs {
			if alloc.IsTerminal(x) {
				continue
			}
			left = append(left, x)
			if asked[x.ID] || x.DesiredStatus != state.DesiredRun {
				continue
			}
			if _, err := c.StopAllocation(ctx, x.ID, api.WriteOptions{}); err != nil {
				return left, err
			}
			asked[x.ID] = true
		}
		if len(left) == 0 {
			return nil, nil
		}
		if len(left) != said {
			said = len(left)
			fmt.Fprintf(out, "  %s left: %s\n", humanize.Plural(said, "allocation"), node.AllocNames(left))
		}
		_ = pause.For(ctx, node.DrainPollInterval)
	}
}
