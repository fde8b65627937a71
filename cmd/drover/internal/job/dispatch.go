package job

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newJobDispatch(a *cli.App) *cobra.Command {
	var f MonitorOptions
	var s cli.Output
	var req api.DispatchRequest
	cmd := &cobra.Command{
		Use:   "dispatch <job> [file]",
		Short: "Dispatch a run of a parameterized job",
		Long: `Dispatch a run of a parameterized job and monitor its allocations. Each run is a
separate child job whose ID starts with the ID of the parameterized job. If the
job accepts a payload, it is read from the file, or from standard input if the
file is "-".

With --idempotency-token, no new run is started if a run with the same token
still exists.

Exit codes are the same as for "drover job run".`,
		Example: `  drover job dispatch convert picture.png
  drover job dispatch --meta format=webp --detach convert - < picture.png
  drover job dispatch --idempotency-token order-17 invoice`,
		Args: cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			started := time.Now()
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			if len(args) == 2 {
				if req.Payload, err = a.ReadInput(args[1], state.MaxPayloadBytes); err != nil {
					return fmt.Errorf("%w; the maximum payload size is 16 KiB", err)
				}
				if len(req.Payload) == 0 {
					return errors.New("the payload is empty; omit the file argument to dispatch without a payload")
				}
			}
			resp, err := c.DispatchJob(ctx, job.ID, &req, api.WriteOptions{Namespace: job.Namespace})
			if err != nil {
				return err
			}
			return monitorRun(ctx, a, c, &f, s, resp, started)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringToStringVar(&req.Meta, "meta", nil, "set metadata of the run as `key=value` (repeatable)")
	cmd.Flags().StringVar(&req.IdempotencyToken, "idempotency-token", "",
		"do not dispatch if a run with this `token` already exists")
	cmd.Flags().StringVar(&req.IDPrefixTemplate, "id-prefix-template", "",
		"`text` to include in the run's ID: <job>/dispatch-<text>-<time>-<id>")
	cmd.Flags().IntVar(&req.Priority, "priority", 0, "`priority` of the run, from 1 to 100; 0 uses the job's priority")
	s.ExampleField = "DispatchedJobID"
	s.AddJSONFlags(cmd)
	f.AddFlags(cmd)
	cli.AddIgnoredFlags(cmd.Flags(), "ui")
	return cmd
}

func newJobPeriodic(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("periodic", "Manage periodic jobs", "  drover job periodic force backup",
		newPeriodicForce(a))
}

func newPeriodicForce(a *cli.App) *cobra.Command {
	var f MonitorOptions
	var s cli.Output
	cmd := &cobra.Command{
		Use:   "force <job>",
		Short: "Start a run of a periodic job immediately",
		Long: `Start a run of a periodic job immediately and monitor its allocations. The run
starts regardless of the schedule, even if another run is still active.

Exit codes are the same as for "drover job run".`,
		Example:    "  drover job periodic force backup",
		SuggestFor: []string{"run", "start", "trigger"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			started := time.Now()
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			resp, err := c.ForcePeriodicJob(ctx, job.ID, api.WriteOptions{Namespace: job.Namespace})
			if err != nil {
				return err
			}
			return monitorRun(ctx, a, c, &f, s, resp, started)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.ExampleField = "DispatchedJobID"
	s.AddJSONFlags(cmd)
	f.AddFlags(cmd)
	return cmd
}

// monitorRun prints the ID of the run that was started and monitors its allocations.
func monitorRun(ctx context.Context, a *cli.App, c *api.Client, f *MonitorOptions, s cli.Output,
	run *api.DispatchResponse,
	started time.Time) error {
	if run.Warning != "" {
		fmt.Fprintln(a.Err, "Warning:", run.Warning)
	}
	if s.MachineReadable() {
		return s.Print(a.Out, run, nil)
	}
	format := "Started %s.\n"
	if run.Repeated {
		format = "Run %s was already started with this idempotency token.\n"
	}
	fmt.Fprintf(a.Out, format, run.DispatchedJobID)
	return f.Monitor(ctx, a, c, &api.JobRegisterResponse{
		Namespace: run.Namespace, ID: run.DispatchedJobID, Index: run.Index, JobModifyIndex: run.JobModifyIndex,
	}, started)
}
