package job

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewPsCommand returns the `ps` command.
func NewPsCommand(a *cli.App) *cobra.Command {
	var s cli.Output
	var all, verbose bool
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:     "ps [job]",
		Short:   "List running allocations",
		Example: "  drover ps\n  drover ps --all hello\n  drover ps -w -o wide",
		Args:    cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			q := api.QueryOptions{}
			list, only := c.Allocations, ""
			if len(args) == 1 {
				found, err := cli.Find(ctx, r, q, args[0], c.FindJob)
				if err != nil {
					return err
				}
				q.Namespace, only = found.Namespace, found.ID
				list = cli.JobAllocs(c, found.ID)
			}
			allocs, err := cli.FetchAll(ctx, r, q, list)
			if err != nil {
				return err
			}
			if !all {
				allocs = slices.DeleteFunc(allocs, alloc.IsTerminal)
			}
			l := alloc.NewList(allocs, verbose, len(args) == 0)
			l.Columns = append(l.Columns, cli.Column[api.AllocListItem]{Header: "Ready", Cell: formatReady})
			if slices.ContainsFunc(allocs, hasPorts) {
				l.Columns[slices.IndexFunc(l.Columns, isPorts)].Wide = false
			}
			l.Empty = "No running allocations. Use `drover ps --all` to include stopped allocations."
			if err := cli.PrintList(a.Out, s, l); err != nil || s.MachineReadable() {
				return err
			}
			return writeSleeping(ctx, r, c, q, only)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include stopped allocations")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show full IDs")
	return cmd
}

func hasPorts(x api.AllocListItem) bool { return len(x.Ports) > 0 }

func isPorts(c cli.Column[api.AllocListItem]) bool { return c.Header == "Ports" }

func formatReady(x api.AllocListItem) string {
	switch {
	case alloc.IsTerminal(x), state.RunsToEnd(x.JobType):
		return "-"
	case x.ClientStatus == state.ClientUnknown:
		return "unknown"
	case x.Ready:
		return "yes"
	}
	return "no"
}
