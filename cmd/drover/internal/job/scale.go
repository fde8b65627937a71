package job

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewScaleCommand returns the `job scale` command.
func NewScaleCommand(a *cli.App) *cobra.Command {
	var f MonitorOptions
	cmd := &cobra.Command{
		Use:   "scale <job> [group] <count>",
		Short: "Change the count of a task group",
		Long: `Change the count of a task group. The group can be omitted if the job has only
one. Scaling creates a new version of the job.

The next "drover job run" resets the count to the value in the job file, unless
you pass --preserve-counts.`,
		Example: "  drover job scale hello 5\n  drover job scale shop web 3",
		Args:    cli.RangeArgs(2, 3),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			group := ""
			if len(args) == 3 {
				group = args[1]
			}
			count, err := strconv.Atoi(args[len(args)-1])
			if err != nil || count < 0 {
				return fmt.Errorf("invalid count %q: must be 0 or more", args[len(args)-1])
			}
			started := time.Now()
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			resp, err := c.ScaleJob(ctx, job.ID, group, count, api.WriteOptions{Namespace: job.Namespace})
			if err != nil {
				return err
			}
			if !resp.Changed {
				fmt.Fprintf(a.Out, "Job %q already has a count of %d (version %d).\n", job.ID, count, resp.Version)
			} else {
				fmt.Fprintf(a.Out, "Scaled job %q to %d (version %d).\n", job.ID, count, resp.Version)
			}
			if resp.Periodic || resp.ParameterizedJob {
				fmt.Fprintln(a.Out, "The new count applies to future runs only.")
			}
			return f.Monitor(ctx, a, c, resp, started)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	f.AddFlags(cmd)
	return cmd
}
