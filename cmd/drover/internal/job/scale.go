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
one.

If the group has a scaling block, the count must be within its bounds, and
"drover job run" keeps it. For 30 minutes the autoscaler does not go below a
count that you raised, or above one that you lowered. The count "auto" ends
that early.

Any other group keeps its count through "drover apply" and reverts, until the
count in its file changes. The count "auto" returns to the one in the file. So
does "drover job run", unless you pass --preserve-counts.`,
		Example: "  drover job scale hello 5\n  drover job scale shop web 3\n  drover job scale shop web auto",
		Args:    cli.RangeArgs(2, 3),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			req, err := scaleRequest(args[1:])
			if err != nil {
				return err
			}
			started := time.Now()
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			resp, err := c.Scale(ctx, job.ID, req, f.Write(job.Namespace))
			if err != nil {
				return err
			}
			if resp.DeclaredCount != nil {
				req.Count, req.Auto = resp.DeclaredCount, false
			}

			// The versions of a stack are its releases, and scaling is not one.
			version := ""
			if job.Stack == "" {
				version = fmt.Sprintf(" (version %d)", resp.Version)
			}

			switch {
			case req.Auto && resp.Changed:
				_, err = fmt.Fprintf(a.Out, "Resumed autoscaling of job %q.\n", job.ID)
				return err
			case req.Auto:
				_, err = fmt.Fprintf(a.Out, "Job %q is already scaled automatically.\n", job.ID)
				return err
			case resp.Changed:
				fmt.Fprintf(a.Out, "Scaled job %q to %d%s.\n", job.ID, *req.Count, version)
			default:
				fmt.Fprintf(a.Out, "Job %q already has a count of %d%s.\n", job.ID, *req.Count, version)
			}
			if resp.Periodic || resp.ParameterizedJob {
				fmt.Fprintln(a.Out, "The new count applies to future runs only.")
			}
			for _, w := range resp.Warnings {
				fmt.Fprintln(a.Err, "Warning:", w)
			}
			printOverride(a, resp, args)
			f.scale = &req
			return f.Monitor(ctx, a, c, resp, started)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	f.AddFlags(cmd)
	return cmd
}

// scaleRequest parses the optional group and the count.
func scaleRequest(args []string) (req api.ScaleRequest, err error) {
	if len(args) == 2 && args[0] != "" {
		req.Target = map[string]string{"Group": args[0]}
	}
	text := args[len(args)-1]
	if text == "auto" {
		req.Auto = true
		return req, nil
	}
	count, err := strconv.Atoi(text)
	if err != nil || count < 0 {
		return req, fmt.Errorf("invalid count %q: must be 0 or more", text)
	}
	req.Count = &count
	return req, nil
}

// printOverride tells the user for how long the autoscaler respects the count that args have set.
func printOverride(a *cli.App, resp *api.JobRegisterResponse, args []string) {
	o := resp.Override
	if o == nil {
		return
	}
	direction, resume := "below", CommandLine(a, "scale", resp.Namespace, resp.ID)
	if o.Ceiling {
		direction = "above"
	}
	if len(args) == 3 {
		resume += " " + cli.ShellQuote(args[1])
	}
	fmt.Fprintf(a.Out, "The autoscaler does not go %s %d until %s. Resume it earlier with: %s auto\n", direction,
		o.Count, cli.Time(o.Until), resume)
}
