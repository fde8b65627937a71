package job

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewStartCommand returns the `job start` command.
func NewStartCommand(a *cli.App) *cobra.Command {
	var f MonitorOptions
	var force bool
	var group string
	cmd := &cobra.Command{
		Use:   "start <job>",
		Short: "Start a stopped job",
		Long: `Start a stopped job with its registered specification. If its last deployment did
not succeed, each group starts with the version that last served instead. Use
--force to rerun a job that has already finished.`,
		Example:    "  drover job start hello\n  drover job start --force backup   # run a batch job again",
		SuggestFor: []string{"resume"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			started := time.Now()
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			if group != "" {
				return f.startGroup(ctx, a, c, job, group)
			}

			if known := job.Status != ""; known && !job.Stop && job.Status != state.JobStatusDead {
				_, err := fmt.Fprintf(a.Out, "Job %q is not stopped.\n", job.ID)
				return err
			}
			start := c.StartJob
			if force {
				start = c.RunJobAgain
			}
			resp, err := start(ctx, job.ID, f.Write(job.Namespace))
			if err != nil {
				return err
			}
			for _, warning := range resp.Warnings {
				fmt.Fprintln(a.Err, "Warning:", warning)
			}
			if resp.FinishedAt != 0 {
				printAlreadyFinished(a, resp)
				return nil
			}
			fmt.Fprintf(a.Out, "Starting job %q, version %d.\n", job.ID, resp.Version)
			return f.Monitor(ctx, a, c, resp, started)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	f.AddFlags(cmd)
	cmd.Flags().BoolVar(&force, "force", false, "start the job even if it has finished, or has a duplicate volume name")
	cmd.Flags().StringVar(&group, "group", "", "start only this `group`, with the count that it last had")
	cmd.MarkFlagsMutuallyExclusive("group", "force")
	cli.AddIgnoredFlags(cmd.Flags(), "consul-token", "vault-token")
	return cmd
}
