package job

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func newJobLogs(a *cli.App) *cobra.Command {
	var o alloc.LogOptions
	var group string
	var all bool
	var match []string
	cmd := &cobra.Command{
		Use:   "logs <job>",
		Short: "Print the logs of all allocations of a job",
		Long: `Print the logs of all running allocations of a job, in the order in which the
lines were written. Each line is prefixed with its allocation.

With -f, new allocations are included as they start, and the command exits when
the job stops.`,
		Example: `  drover job logs hello
  drover job logs -f --tail 10 hello
  drover job logs --timestamps --since 10m --group web hello
  drover job logs -f --match '/timeout|refused/' hello`,
		Args: cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if err := o.Validate(); err != nil {
				return err
			}
			r := &cli.Query{App: a}
			job, err := cli.Find(ctx, r, api.QueryOptions{}, args[0], cli.JobOrRunFinder(c))
			if err != nil {
				return err
			}

			p := o.LinePrinter(a, job.Namespace, job.ID)
			p.Request.Group, p.Request.All = group, all
			p.Request.Match, p.Request.Stale = match, r.Stale
			if p.Request.Follow {
				q := api.QueryOptions{Namespace: job.Namespace}
				if allocs, err := cli.FetchAll(ctx, r, q, cli.JobAllocs(c, job.ID)); err == nil { // may be forbidden
					p.Request.After = alloc.LastChange(allocs)
				}
			}
			if err := p.Run(ctx, c); err != nil {
				return err
			}
			return explainEmptyLogs(ctx, c, p)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	o.AddFlags(cmd.Flags())
	cmd.Flags().StringVar(&group, "group", "", "show only allocations of this task `group`")
	cmd.Flags().BoolVar(&all, "all", false, "include stopped and replaced allocations")
	cmd.Flags().StringArrayVar(&match, "match", nil,
		"show only lines that contain this `text` or match /regexp/, ignoring case")
	cmd.MarkFlagsMutuallyExclusive("tail", "lines", "bytes")
	return cmd
}

// explainEmptyLogs returns an error that explains why no lines were printed. It returns nil if lines were printed or
// empty output is expected.
func explainEmptyLogs(ctx context.Context, c *api.Client, p *alloc.LinePrinter) error {
	req := &p.Request
	if p.Printed() || req.Follow || req.All {
		return nil
	}
	if p.Warning != "" {
		return errors.New(p.Warning)
	}
	if p.Copied {
		return nil
	}

	q := api.QueryOptions{Namespace: req.Namespace, Stale: req.Stale}
	allocs, _, err := api.All(ctx, cli.JobAllocs(c, req.JobID), q)
	if err != nil || slices.ContainsFunc(allocs, func(x api.AllocListItem) bool {
		return x.DesiredStatus == state.DesiredRun && !alloc.IsTerminal(x)
	}) {
		return err
	}
	return fmt.Errorf("job %q has no running allocations\n  Use --all to include stopped allocations, or `%s` to see "+
		"why none can be placed", req.JobID, wording.Command("job why", req.Namespace, req.JobID))
}
