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
		Short: "Start a run of a parameterized job",
		Long: `Start a run of a parameterized job and monitor its allocations. The run is a job of
its own, named after this one. Its payload, if the job takes one, is read from a
file, or from the standard input if the file is -.

With --idempotency-token, a run that was started with the same token and is still
stored is not started again.

Exit codes: as of "drover job run".`,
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
					return fmt.Errorf("%w; a payload has at most 16 KiB", err)
				}
				if len(req.Payload) == 0 {
					return errors.New("the payload is empty; leave out the file to send none")
				}
			}
			resp, err := c.DispatchJob(ctx, job.ID, &req, api.WriteOptions{Namespace: job.Namespace})
			if err != nil {
				return err
			}
			return followRun(ctx, a, c, &f, s, resp, started)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringToStringVar(&req.Meta, "meta", nil, "set `key=value` of the run's meta (repeatable)")
	cmd.Flags().StringVar(&req.IdempotencyToken, "idempotency-token", "", "start no second run with the same `token`")
	cmd.Flags().StringVar(&req.IDPrefixTemplate, "id-prefix-template", "",
		"`text` in the run's ID: <job>/dispatch-<text>-<time>-<id>")
	cmd.Flags().IntVar(&req.Priority, "priority", 0, "`priority` of the run, from 1 to 100; 0 is the job's")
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
		Short: "Start a run of a periodic job now",
		Long: `Start a run of a periodic job now, whatever its schedule says and also while another
run is active, and monitor its allocations.

Exit codes: as of "drover job run".`,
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
			return followRun(ctx, a, c, &f, s, resp, started)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.ExampleField = "DispatchedJobID"
	s.AddJSONFlags(cmd)
	f.AddFlags(cmd)
	return cmd
}

// followRun says which run was started, and monitors it.
func followRun(ctx context.Context, a *cli.App, c *api.Client, f *MonitorOptions, s cli.Output,
	run *api.DispatchResponse,
	started time.Time) error {
	if s.MachineReadable() {
		return s.Print(a.Out, run, nil)
	}
	said := "Started %s.\n"
	if run.Repeated {
		said = "%s was started with this token before.\n"
	}
	fmt.Fprintf(a.Out, said, run.DispatchedJobID)
	return f.Monitor(ctx, a, c, &api.JobRegisterResponse{
		Namespace: run.Namespace, ID: run.DispatchedJobID, Index: run.Index, JobModifyIndex: run.JobModifyIndex,
	}, started)
}
