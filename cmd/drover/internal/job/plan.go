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
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// Exit codes of `job plan` that scripts rely on.
const (
	exitPlanChanges = cli.ExitCode(1)
	exitPlanError   = 255 // because 1 means that something would change
)

// planOptions are the flags of `job plan`.
type planOptions struct {
	file    FileOptions
	pin     PinOptions
	keep    keeping
	out     cli.Output
	verbose bool
}

// NewPlanCommand returns the `job plan` command.
func NewPlanCommand(a *cli.App) *cobra.Command {
	var o planOptions
	var detach, diff bool
	cmd := &cobra.Command{
		Use:   "plan <file>",
		Short: "Preview what running a job would change",
		Long: `Show which allocations running a job would place and stop, on which nodes, and
why any cannot be placed. Nothing is changed.

Exit codes:
  0    no allocation would be placed or stopped
  1    allocations would be placed or stopped, or fit on no node
  255  an error`,
		Example:    "  drover job plan hello.nomad.hcl\n  drover job plan -var count=3 hello.nomad.hcl",
		SuggestFor: []string{"diff", "dry-run"},
		Args:       planArguments,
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
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return cli.ExitError{Err: cli.FlagError(cmd, err), Code: exitPlanError}
	})
	o.file.AddFlags(cmd)
	o.file.addJSONFlag(cmd, &o.out)
	o.pin.AddFlags(cmd)
	o.keep.addFlags(cmd)
	o.out.ExampleField = "JobModifyIndex"
	o.out.AddFlags(cmd)
	cmd.Flags().BoolVarP(&o.verbose, "verbose", "v", false, "show full IDs")
	cmd.Flags().BoolVar(&diff, "diff", true, "accepted for compatibility; changes to the job are always shown")
	cmd.Flags().BoolVar(&detach, "detach", false, "accepted for compatibility")
	cmd.Flags().BoolVar(&o.out.JSON, "json-output", false, "the same as --json")
	_ = cmd.Flags().MarkHidden("detach")
	_ = cmd.Flags().MarkHidden("json-output") // they exist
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

// plan prints a plan and reports whether it changes anything, now or later in the rollout, or would if it could.
func (o *planOptions) plan(ctx context.Context, a *cli.App, path string) (changes bool, err error) {
	job, err := o.file.Parse(a, path)
	if err != nil {
		return false, err
	}
	c, err := a.Client()
	if err != nil {
		return false, err
	}
	if err := o.keep.apply(ctx, c, job); err != nil {
		return false, err
	}
	mode, pins, err := o.pin.Apply(ctx, a, c, job)
	if err != nil {
		return false, err
	}
	view, err := c.PlanJobAs(ctx, &api.JobPlanRequest{Job: job, Pin: mode}, api.QueryOptions{Namespace: job.Namespace})
	if err != nil {
		return false, err
	}
	view.Pins = append(pins, view.Pins...)
	return view.Changes(), o.out.Print(a.Out, view, func(w io.Writer) error {
		view.Warnings = o.file.UnreportedWarnings(view.Warnings)
		if err := writePlan(w, view, o.verbose); err != nil {
			return err
		}
		writeRunsPlan(w, job, view)
		_, err := fmt.Fprintf(w, "\nJob Modify Index: %d\nNothing was changed. To run this plan:\n  %s\n",
			view.JobModifyIndex, o.again(a, view.JobModifyIndex, path))
		return err
	})
}

// again is the command line that runs what was planned.
func (o *planOptions) again(a *cli.App, index uint64, path string) string {
	words := []string{"drover", "job", "run", "-check-index", strconv.FormatUint(index, 10)}
	if a.Address != "" {
		words = append(words, "-address", humanize.ShellQuote(a.Address))
	}
	if a.Namespace != "" {
		words = append(words, "-namespace", humanize.ShellQuote(a.Namespace))
	}
	words = slices.Concat(words, o.file.arguments(), o.pin.arguments(), o.keep.arguments())
	return strings.Join(append(words, humanize.ShellQuote(path)), " ")
}

func writePlan(w io.Writer, v *api.JobPlanResponse, verbose bool) error {
	if v.JobModifyIndex == 0 {
		fmt.Fprint(w, "+ job: new\n\n")
	} else {
		writeDiff(w, v.Diff)
	}
	writePins(w, v.Pins)
	for _, g := range v.Groups {
		fmt.Fprintf(w, "Group %q: %s\n", g.TaskGroup, FormatGroupPlan(g))
		for _, what := range g.Waits {
			fmt.Fprintf(w, "  %s\n", what)
		}
		if g.Rollout != "" {
			fmt.Fprintf(w, "  roll-out: %s\n", g.Rollout)
		}
	}
	for _, p := range v.Stops {
		fmt.Fprintf(w, "  - stop   %s (%s) on %s: %s\n", p.Name, humanize.ShortID(p.AllocID, verbose), p.NodeName,
			p.Reason)
	}
	for _, p := range v.Placements {
		fmt.Fprintf(w, "  + place  %s on %s: %s\n", p.Name, p.NodeName, p.Reason)
	}
	for _, p := range v.Preemptions {
		fmt.Fprintf(w, "  ! preempt %s (%s) on %s for %s: priority %d, frees %s\n", p.Name, humanize.ShortID(p.AllocID,
			verbose),
			p.NodeName, p.For, p.Priority, alloc.FormatResources(&p.Resources))
	}
	for _, p := range v.Later {
		fmt.Fprintf(w, "  ~ later  %s (%s) on %s: %s, once those before it run\n",
			p.Name, humanize.ShortID(p.AllocID, verbose), p.NodeName, p.Reason)
	}
	if err := writeNextRuns(w, v.NextRuns); err != nil {
		return err
	}
	if v.FinishedAt != 0 {
		fmt.Fprintf(w, "The job finished already at %s and would not run again without --force.\n",
			humanize.Time(v.FinishedAt))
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

// writeDiff lists the changes of a job, and an empty line.
func writeDiff(w io.Writer, diff []state.DiffLine) {
	writeDiffLines(w, diff)
	if len(diff) > 0 {
		fmt.Fprintln(w)
	}
}

func writeDiffLines(w io.Writer, diff []state.DiffLine) {
	oneLine := strings.NewReplacer("\n", `\n`, "\r", `\r`) // templates and scripts have many
	for _, d := range diff {
		d.Old, d.New = oneLine.Replace(d.Old), oneLine.Replace(d.New)
		image := imageDiff(d)
		switch {
		case image != "" && d.Old != "" && d.New != "":
			fmt.Fprintf(w, "~ %s: %s\n", d.Path, image)
		case d.Old == "":
			fmt.Fprintf(w, "+ %s: %s\n", d.Path, clip(d.New))
		case d.New == "":
			fmt.Fprintf(w, "- %s: %s\n", d.Path, clip(d.Old))
		default:
			old, now := difference(d.Old, d.New)
			fmt.Fprintf(w, "~ %s: %s => %s\n", d.Path, old, now)
		}
	}
}

const (
	longValue = 80 // characters of a value that are shown whole
	nearby    = 16 // characters around a difference
)

// clip shortens a long value.
func clip(s string) string {
	if r := []rune(s); len(r) > longValue {
		return string(r[:longValue]) + "…"
	}
	return s
}

// difference shortens two long values to the part that differs.
func difference(old, now string) (string, string) {
	a, b := []rune(old), []rune(now)
	if len(a) <= longValue && len(b) <= longValue {
		return old, now
	}
	from := 0
	for from < min(len(a), len(b)) && a[from] == b[from] {
		from++
	}
	to := 0
	for to < min(len(a), len(b))-from && a[len(a)-1-to] == b[len(b)-1-to] {
		to++
	}
	part := func(r []rune) string {
		start := max(0, from-nearby)
		end := min(len(r), len(r)-to+nearby)
		text := string(r[start:end])
		if end-start > 2*longValue {
			text = clip(text)
		}
		if start > 0 {
			text = "…" + text
		}
		if end < len(r) {
			text += "…"
		}
		return text
	}
	return part(a), part(b)
}

// FormatGroupPlan summarizes the planned changes to a task group.
func FormatGroupPlan(g state.GroupPlan) string {
	var parts []string
	for _, p := range []struct {
		n    int
		what string
	}{
		{g.Place, "to place"}, {g.Replace, "to replace"}, {g.Stop, "to stop"}, {g.InPlace, "in place"},
		{g.Held, "to place later"}, {g.Preempt, "to preempt"},
		{g.Ignore, "unchanged"}, {g.Unplaced, "cannot be placed"},
	} {
		if p.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", p.n, p.what))
		}
	}
	if parts == nil {
		return "no changes"
	}
	return strings.Join(parts, ", ")
}
