package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

// newPs lists running allocations; users know the name from other tools.
func newPs(a *app) *cobra.Command {
	var s output
	var all, verbose bool
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:     "ps [job]",
		Short:   "List running allocations",
		Example: "  drover ps\n  drover ps --all hello\n  drover ps -w -o wide",
		Args:    arguments(0, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			ctx = ctx
			q := api.QueryOptions{}
			list := c.Allocations
			if len(args) == 1 {
				found, err := find(ctx, r, q, args[0], c.FindJob)
				if err != nil {
					return err
				}
				q.Namespace = found.Namespace
				list = allocsOf(c, found.ID)
			}
			allocs, err := fetchAll(ctx, r, q, list)
			if err != nil {
				return err
			}
			if !all {
				allocs = slices.DeleteFunc(allocs, ended)
			}
			l := allocList(allocs, verbose, len(args) == 0)
			l.empty = "No running allocations. `drover ps --all` includes those that ended."
			return printList(a.out, s, l)
		}),
		ValidArgsFunction: a.completeJobs,
	}
	s.addFlags(cmd)
	r.addFlags(cmd)
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include allocations that have ended")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show full IDs")
	return cmd
}
