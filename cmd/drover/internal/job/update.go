package job

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func newJobUpdate(a *cli.App) *cobra.Command {
	var f MonitorOptions
	var yes bool
	cmd := &cobra.Command{
		Use:   "update <job>",
		Short: "Deploy the newest builds of a job's image tags",
		Long: `Deploy the newest builds of a job's image tags. The command queries the registries,
shows the plan and prompts. Only the digests change, so it needs no job file, and
only the groups whose tags have moved are replaced.

To change other settings, use "drover deploy", "drover job run" or "drover apply".`,
		Example: "  drover job update shop\n  drover job update shop --yes",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			plan, err := c.PlanJobUpdate(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
			if err != nil {
				return err
			}
			if len(plan.Pins) == 0 {
				fmt.Fprintf(a.Out, "Job %q already has the newest builds of its tags.\n", job.ID)
				return monitorUnfinished(ctx, a, c, &f, job)
			}

			if err := new(planOptions).writePlan(a.Out, plan); err != nil {
				return err
			}
			if !yes {
				if err := a.Confirm(fmt.Sprintf("Update job %q?", job.ID)); err != nil {
					return fmt.Errorf("%w; nothing was updated", err)
				}
			}

			started := time.Now()
			req := &api.JobUpdateRequest{JobID: job.ID, JobModifyIndex: plan.JobModifyIndex, Pins: plan.Pins}
			resp, err := c.UpdateJob(ctx, req, f.Write(job.Namespace))
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Updated job %q; the new version is %d.\n", job.ID, resp.Version)
			return f.Monitor(ctx, a, c, resp, started)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	f.AddFlags(cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt")
	return cmd
}

// monitorUnfinished follows a deployment in progress, so that a repeated command ends like the one that started it.
func monitorUnfinished(ctx context.Context, a *cli.App, c *api.Client, f *MonitorOptions, job api.JobListItem) error {
	j, _, err := c.Job(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
	if err != nil || j.Rollout == nil || (j.Rollout.Ended() && !j.Rollout.Failed()) {
		return err
	}

	resp := &api.JobRegisterResponse{}
	resp.Namespace, resp.ID = j.Namespace, j.ID
	resp.Version, resp.JobModifyIndex = j.Version, j.JobModifyIndex
	return f.Monitor(ctx, a, c, resp, time.Now())
}

// writeNewerImages prints the notice of `job status` about tags that have moved.
func writeNewerImages(w io.Writer, newer []state.NewerImage) {
	if len(newer) == 0 {
		return
	}

	fmt.Fprintln(w, "\nNewer Images")
	for _, n := range newer {
		fmt.Fprintf(w, "  %s (%s => %s) since %s; update: %s\n", n.Image, state.ShortDigest(n.Digest),
			state.ShortDigest(n.Newest), cli.Time(n.Since), cli.FormatImageUpdate(n))
	}
	if slices.ContainsFunc(newer, func(n state.NewerImage) bool { return n.Error == "" }) {
		fmt.Fprintf(w, "  To update now: %s\n", wording.Command("job update", newer[0].Namespace, newer[0].JobID))
	}
}
