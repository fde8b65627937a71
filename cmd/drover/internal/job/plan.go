package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// Exit codes of `job plan` that scripts rely on.
const (
	exitPlanChanges = cli.ExitCode(1)
	exitPlanError   = 255 // exit code 1 already means that the plan has changes
)

// planOptions holds the flags of `job plan`.
type planOptions struct {
	file     FileOptions
	pin      PinOptions
	preserve preserveOptions
	out      cli.Output
	verbose  bool
}

// NewPlanCommand returns the `job plan` command.
func NewPlanCommand(a *cli.App) *cobra.Command {
	var o planOptions
	var detach, diff bool
	cmd := &cobra.Command{
		Use:   "plan <file>",
		Short: "Preview the changes that running a job would make",
		Long: `Perform a dry run of a job file. The plan shows which allocations would be placed
or stopped, on which nodes, and why any allocation cannot be placed. The cluster
is not changed.

Exit codes:
  0    no allocations would be placed or stopped
  1    allocations would be placed or stopped, or cannot be placed
  255  an error occurred`,
		Example:    "  drover job plan hello.nomad.hcl\n  drover job plan --var count=3 hello.nomad.hcl",
		SuggestFor: []string{"diff", "dry-run"},
		Args:       planArguments,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.Prepare(cmd); err != nil {
				return cli.ExitError{Err: err, Code: exitPlanError}
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			changes, err := o.plan(cmd.Context(), a, args[0])
			if errors.Is(err, cli.ExitCode(cli.ExitFailure)) {
				return cli.ExitCode(exitPlanError)
			}
			if err != nil {
				return cli.ExitError{Err: err, Code: exitPlanError}
			}
			if changes {
				return exitPlanChanges
			}
			return nil
		},
	}
	cli.AcceptAllRegions(cmd)
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return cli.ExitError{Err: cli.FlagError(cmd, err), Code: exitPlanError}
	})
	o.file.AddFlags(cmd)
	o.file.addJSONFlag(cmd, &o.out)
	o.pin.AddFlags(cmd)
	o.preserve.addFlags(cmd)
	o.out.ExampleField = "JobModifyIndex"
	o.out.AddFlags(cmd)
	cmd.Flags().BoolVarP(&o.verbose, "verbose", "v", false, "show full IDs")
	cmd.Flags().BoolVar(&diff, "diff", true, "accepted for compatibility; changes to the job are always shown")
	cmd.Flags().BoolVar(&detach, "detach", false, "accepted for compatibility; has no effect")
	cmd.Flags().BoolVar(&o.out.JSON, "json-output", false, "same as --json")
	_ = cmd.Flags().MarkHidden("detach")
	_ = cmd.Flags().MarkHidden("json-output") // cannot fail: both flags are defined above
	cli.AddIgnoredFlags(cmd.Flags(), "policy-override", "ui", "consul-token", "consul-namespace", "vault-token",
		"vault-namespace")
	return cmd
}

func planArguments(cmd *cobra.Command, args []string) error {
	if err := cli.RangeArgs(1, 1)(cmd, args); err != nil {
		return cli.ExitError{Err: err, Code: exitPlanError}
	}
	return nil
}

// plan prints the plan for a job file and reports whether it has changes. Later steps of the rollout and allocations
// that cannot be placed count as changes.
func (o *planOptions) plan(ctx context.Context, a *cli.App, path string) (changes bool, err error) {
	job, err := o.file.Parse(a, path)
	if err != nil {
		return false, err
	}
	if spansRegions(a, job) {
		return o.planAllRegions(ctx, a, job, path)
	}
	if job, err = RequestedCopy(a, job); err != nil {
		return false, err
	}

	c, err := connectForJob(ctx, a, job)
	if err != nil {
		return false, err
	}
	if err := o.preserve.apply(ctx, c, job); err != nil {
		return false, err
	}
	mode, pins, err := o.pin.Apply(ctx, a, c, job)
	if err != nil {
		return false, err
	}
	req := &api.JobPlanRequest{Job: job, Pin: mode, Allow: o.preserve.allow}
	view, err := c.PlanJobAs(ctx, req, api.QueryOptions{Namespace: job.Namespace})
	if err != nil {
		return false, err
	}
	view.Pins, view.Settings = append(pins, view.Pins...), o.file.hideSensitive(view.Settings)
	return view.Changes(), o.out.Print(a.Out, view, func(w io.Writer) error {
		view.Warnings = o.file.UnreportedWarnings(view.Warnings)
		if err := o.writePlan(w, view); err != nil {
			return err
		}
		writeRunsPlan(w, job, view)
		command := o.runCommandLine(a, path, "--check-index", strconv.FormatUint(view.JobModifyIndex, 10))
		_, err := fmt.Fprintf(w, "\nJob Modify Index: %d\nNo changes were made. To apply this plan, run:\n  %s\n",
			view.JobModifyIndex, command)
		return err
	})
}

// runCommandLine returns the `job run` command line that applies the plan.
func (o *planOptions) runCommandLine(a *cli.App, path string, flags ...string) string {
	args := append([]string{"drover", "job", "run"}, flags...)
	if region := a.ExplicitRegion(); region != "" {
		args = append(args, "--region", cli.ShellQuote(region))
	}
	if a.Address != "" {
		args = append(args, "--address", cli.ShellQuote(a.Address))
	}
	if a.Namespace != "" {
		args = append(args, "--namespace", cli.ShellQuote(a.Namespace))
	}
	args = slices.Concat(args, o.file.arguments(), o.pin.arguments(), o.preserve.arguments())
	return strings.Join(append(args, cli.ShellQuote(path)), " ")
}

func (o *planOptions) writePlan(w io.Writer, v *api.JobPlanResponse) error {
	verbose := o.verbose
	if v.JobModifyIndex == 0 {
		fmt.Fprint(w, "+ job: new\n\n")
	} else if len(v.Diff) > 0 {
		o.file.WritePlanned(w, "", v)
		fmt.Fprintln(w)
	}
	writePins(w, v.Pins)
	for _, g := range v.Groups {
		fmt.Fprintf(w, "Group %q: %s\n", g.TaskGroup, FormatGroupPlan(g))
		for _, reason := range g.Waits {
			fmt.Fprintf(w, "  %s\n", reason)
		}
		if g.Scaling != "" {
			fmt.Fprintf(w, "  count: %s\n", g.Scaling)
		}
		for _, note := range g.Resizing {
			fmt.Fprintf(w, "  resize: %s\n", note)
		}
		if g.Rollout != "" {
			fmt.Fprintf(w, "  rollout: %s\n", g.Rollout)
		}
	}
	for _, p := range v.Stops {
		fmt.Fprintf(w, "  - stop   %s (%s) on %s: %s\n", p.Name, cli.ShortID(p.AllocID, verbose), p.NodeName,
			p.Reason)
	}
	for _, p := range v.Placements {
		fmt.Fprintf(w, "  + place  %s on %s: %s\n", p.Name, p.NodeName, p.Reason)
	}
	for _, p := range v.Preemptions {
		fmt.Fprintf(w, "  ! preempt %s (%s) on %s for %s: priority %d, frees %s\n", p.Name, cli.ShortID(p.AllocID,
			verbose),
			p.NodeName, p.For, p.Priority, alloc.FormatResources(&p.Resources))
	}
	for _, p := range v.Later {
		fmt.Fprintf(w, "  ~ later  %s (%s) on %s: %s, after the previous allocations are running\n",
			p.Name, cli.ShortID(p.AllocID, verbose), p.NodeName, p.Reason)
	}
	if err := writeNextRuns(w, v.NextRuns); err != nil {
		return err
	}
	if v.FinishedAt != 0 {
		fmt.Fprintf(w, "The job already finished at %s and would not run again without --force.\n",
			cli.Time(v.FinishedAt))
	}
	for _, warning := range v.Warnings {
		fmt.Fprintln(w, "Warning:", warning)
	}
	if v.Explanation == nil {
		return nil
	}
	fmt.Fprintln(w)
	return alloc.WriteExplanation(w, v.Explanation)
}

// FormatGroupPlan summarizes the planned changes to a task group.
func FormatGroupPlan(g state.GroupPlan) string {
	var parts []string
	for _, p := range []struct {
		n     int
		label string
	}{
		{g.Place, "to place"}, {g.Replace, "to replace"}, {g.Stop, "to stop"}, {g.InPlace, "to update in place"},
		{g.Held, "to place later"}, {g.Preempt, "to preempt"},
		{g.Ignore, "unchanged"}, {g.Unplaced, "cannot be placed"},
	} {
		if p.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", p.n, p.label))
		}
	}
	if parts == nil {
		return "no changes"
	}
	return strings.Join(parts, ", ")
}
