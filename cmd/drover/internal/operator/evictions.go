package operator

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newEvictionsStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "NodePool"}
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the state of the eviction guard",
		Long: `Show the state of the eviction guard. When many nodes of a pool become unreachable
at the same time, the guard assumes a network failure and pauses the rescheduling of
their allocations.`,
		Example: "  drover operator evictions status",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			view, err := c.Evictions(ctx)
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, cli.List[api.PoolGuard]{
				Items: view.Pools, Response: view, Name: func(p api.PoolGuard) string { return p.NodePool },
				Empty: "The eviction guard is inactive: all nodes are reachable.",
				Columns: []cli.Column[api.PoolGuard]{
					{Header: "Node Pool", Cell: func(p api.PoolGuard) string { return p.NodePool }},
					{Header: "Nodes", Cell: func(p api.PoolGuard) string { return strconv.Itoa(p.Nodes) }},
					{Header: "Silent", Cell: func(p api.PoolGuard) string { return strconv.Itoa(p.Silent) }},
					{Header: "Holding", Cell: func(p api.PoolGuard) string { return strconv.FormatBool(p.Holding) }},
					{Header: "Reason", Cell: func(p api.PoolGuard) string { return cli.OrDash(p.Reason) }},
				},
			})
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

func newEvictionsAllow(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "allow",
		Short: "Release the eviction guard",
		Long: `Release the eviction guard. Unreachable nodes are marked down, a few at a time, and
their allocations are rescheduled on other nodes.`,
		Example: "  drover operator evictions allow",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if _, err := c.AllowEvictions(ctx, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintln(a.Out, "Released the eviction guard; unreachable nodes will be marked down, a few at a time.")
			return nil
		}),
	}
}
