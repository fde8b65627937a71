package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/state"
)

func newScheduler(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("scheduler", "Manage the scheduler configuration",
		"  drover operator scheduler get-config\n  drover operator scheduler set-config --scheduler-algorithm spread",
		newSchedulerGet(a),
		newSchedulerSet(a),
	)
}

func newSchedulerGet(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "SchedulerConfig.SchedulerAlgorithm"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:     "get-config",
		Short:   "Show the scheduler configuration",
		Example: "  drover operator scheduler get-config\n  drover operator scheduler get-config --json",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			got, err := cli.Fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) (*api.SchedulerConfigResponse, api.QueryMeta, error) {
					return c.SchedulerConfig(ctx, q)
				})
			if err != nil {
				return err
			}
			return s.Print(a.Out, got, func(w io.Writer) error { return writeSchedulerConfig(w, got.SchedulerConfig) })
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func writeSchedulerConfig(w io.Writer, c *state.SchedulerConfig) error {
	return cli.WriteKeyValues(w,
		"Scheduler Algorithm", c.SchedulerAlgorithm,
		"Memory Oversubscription", strconv.FormatBool(c.MemoryOversubscriptionEnabled),
		"Reject Job Registration", strconv.FormatBool(c.RejectJobRegistration),
		"Preemption", job.FormatPreemption(c.PreemptionConfig),
		"Image Checks", strconv.FormatBool(c.ChecksImages()),
		"Modify Index", strconv.FormatUint(c.ModifyIndex, 10),
	)
}

func newSchedulerSet(a *cli.App) *cobra.Command {
	var req api.SchedulerConfigRequest
	var check cli.OptionalUint
	var preempt job.PreemptionFlags
	var imageChecks bool
	cmd := &cobra.Command{
		Use:   "set-config",
		Short: "Update the scheduler configuration",
		Long: `Update the scheduler configuration. Settings without a flag are unchanged, and running
allocations are not moved. Node pools can override these settings for their jobs; see
"drover node pool apply".

Scheduler algorithms:
  binpack  fills one node after another, which keeps capacity free for large jobs
  spread   balances the free resources across all nodes

With memory oversubscription, tasks can use memory up to their memory_max.

With preemption, a job that cannot be placed otherwise evicts allocations whose
priority is at least 10 lower. By default, only system jobs preempt.`,
		Example: `  drover operator scheduler set-config --scheduler-algorithm spread
  drover operator scheduler set-config --memory-oversubscription=true
  drover operator scheduler set-config --preempt-service-scheduler=true`,
		Args: cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			changed := cmd.Flags().Changed
			if !changed("scheduler-algorithm") && !changed("memory-oversubscription") &&
				!changed("reject-job-registration") && !changed("image-checks") && !preempt.Changed(changed) {
				return errors.New("nothing to set: use a flag such as --scheduler-algorithm")
			}
			c, err := a.Client()
			if err != nil {
				return err
			}
			got, _, err := c.SchedulerConfig(cmd.Context(), api.QueryOptions{})
			if err != nil {
				return err
			}
			current := got.SchedulerConfig
			if !changed("scheduler-algorithm") {
				req.SchedulerAlgorithm = current.SchedulerAlgorithm
			}
			if !changed("memory-oversubscription") {
				req.MemoryOversubscriptionEnabled = current.MemoryOversubscriptionEnabled
			}
			if !changed("reject-job-registration") {
				req.RejectJobRegistration = current.RejectJobRegistration
			}
			if changed("image-checks") {
				req.ImageChecks = &imageChecks
			}
			req.PreemptionConfig = preempt.Apply(current.PreemptionConfig, changed)
			cas := check.Or(current.ModifyIndex) // check-and-set, so that a concurrent update is not overwritten
			if _, err := c.SetSchedulerConfig(cmd.Context(), req, &cas, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintln(a.Out, "Updated the scheduler configuration.")
			return nil
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&req.SchedulerAlgorithm, "scheduler-algorithm", "", "`algorithm`: binpack or spread")
	fs.BoolVar(&req.MemoryOversubscriptionEnabled, "memory-oversubscription", false,
		"allow tasks to use memory up to their memory_max")
	fs.BoolVar(&req.RejectJobRegistration, "reject-job-registration", false, "reject new and changed jobs")
	fs.BoolVar(&imageChecks, "image-checks", true, "check registries for newer images, and allow automatic updates")
	preempt.AddFlags(fs)
	fs.Var(&check, "check-index", "update only if the configuration has this modify `index`")
	cli.CompleteFlag(cmd, "scheduler-algorithm", []string{state.AlgorithmBinPack, state.AlgorithmSpread})
	return cmd
}
