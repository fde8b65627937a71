package job

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newJobAllocs(a *cli.App) *cobra.Command {
	var s cli.Output
	var verbose, all bool
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "allocs <job>",
		Short:      "List the allocations of a job",
		Example:    "  drover job allocs hello\n  drover job allocs -o name hello",
		SuggestFor: []string{"ps", "tasks", "pods"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			found, err := cli.Find(ctx, r, api.QueryOptions{}, args[0], c.FindJob)
			if err != nil {
				return err
			}
			q := api.QueryOptions{Namespace: found.Namespace}
			allocs, err := cli.FetchAll(ctx, r, q, cli.JobAllocs(c, found.ID))
			if err != nil {
				return err
			}
			l := alloc.NewList(allocs, verbose, false)
			l.Empty = fmt.Sprintf("Job %q has no allocations. Run `%s` to find out why.", found.ID,
				CommandLine(a, "why", found.Namespace, found.ID))
			return cli.PrintList(a.Out, s, l)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show full IDs")
	cmd.Flags().BoolVar(&all, "all", false, "accepted for compatibility; all allocations are always listed")
	_ = cmd.Flags().MarkHidden("all") // cannot fail: the flag is defined above
	return cmd
}
