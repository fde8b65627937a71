package stack

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
)

// NewCommand returns the `stack` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("stack", "Manage stacks, which are named sets of jobs applied together",
		"  drover apply -f shop/ --stack shop\n  drover stack status shop",
		newStackList(a),
		newStackStatus(a),
		newStackRevert(a),
		newStackDelete(a),
		newStackFollow(a),
		newStackSync(a),
		newStackPause(a),
		newStackResume(a),
		newStackWebhook(a),
		newStackUnfollow(a),
	), "stacks", "release", "app")
}

func newStackList(a *cli.App) *cobra.Command {
	return cli.NewListCommand(a, cli.ListCommand[api.StackListItem]{
		Short:        "List stacks",
		Example:      "  drover stack list\n  drover stack list -o name",
		SuggestFor:   []string{"ls", "get"},
		ExampleField: "Name",
		Queryable:    true,
		Fetch:        (*api.Client).Stacks,
		Empty:        "No stacks found. Create one with: drover apply -f <directory> --stack <name>",
		Name:         func(stack api.StackListItem) string { return stack.Name },
		Columns: []cli.Column[api.StackListItem]{
			{Header: "Name", Cell: func(stack api.StackListItem) string { return stack.Name }},
			{Header: "Namespace", Cell: func(stack api.StackListItem) string { return stack.Namespace }},
			{Header: "Version", Cell: func(stack api.StackListItem) string { return fmt.Sprint(stack.Version) }},
			{Header: "Jobs", Cell: func(stack api.StackListItem) string { return strconv.Itoa(stack.Jobs) }},
			{Header: "Running", Cell: func(stack api.StackListItem) string { return strconv.Itoa(stack.Running) }},
			{Header: "Applied", Cell: func(stack api.StackListItem) string { return cli.Time(stack.SubmitTime) }},
			{Header: "Git", Optional: true, Cell: func(stack api.StackListItem) string {
				return cli.OrDash(strings.TrimSpace(stack.SourceStatus + " " + stacksource.Short(stack.Commit)))
			}},
		},
	})
}

func newStackStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	var diff bool
	cmd := &cobra.Command{
		Use:        "status <stack>",
		Short:      "Show the jobs, versions and Git source of a stack",
		Example:    "  drover stack status shop\n  drover stack status -p shop   # include the changes in each version",
		SuggestFor: []string{"info", "describe", "inspect", "show", "history"},
		Args:       cli.RangeArgs(1, 1),
		RunE: withStack(a, false, func(ctx context.Context, c *api.Client, name string) error {
			stack, err := fetchStack(ctx, r, c, name)
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, stack, stack.Name, func(w io.Writer) error {
				if len(stack.Versions) == 0 {
					return writeSourceOnly(w, stack.Source)
				}

				list, _, err := c.StackReleases(ctx, stack.Name, api.QueryOptions{Namespace: stack.Namespace})
				if err != nil {
					return err
				}
				if err := writeStack(w, stack, list.Releases); err != nil || !diff {
					return err
				}
				return writeStackChanges(ctx, w, c, stack)
			})
		}),
		ValidArgsFunction: completeStacks(a),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	cmd.Flags().BoolVarP(&diff, "diff", "p", false, "show the changes in each version")
	return cmd
}

func newStackRevert(a *cli.App) *cobra.Command {
	var f job.MonitorOptions
	var selected string
	var yes, data bool
	var cmd *cobra.Command
	cmd = &cobra.Command{
		Use:   "revert <stack>",
		Short: "Revert all jobs of a stack to an earlier version",
		Long: `Revert every job of a stack to its state after an earlier apply, by default the
previous one, and stop the jobs that were not part of the stack at that time. The
change is atomic. Use "drover stack status" to list the versions. --to takes the
number of one, or a commit, which selects its newest version that succeeded.

The command first lists what changes besides the images, such as volumes, host names
and secrets. If it lists anything on a terminal, it then prompts.

With --data, the stack's pool volumes are restored too, as described for
"drover job revert".

The command monitors the jobs until they are running. Interrupting it does not
stop the jobs.

Exit codes are the same as for "drover job run".`,
		Example:    "  drover stack revert shop\n  drover stack revert shop --to 3\n  drover stack revert shop --data",
		SuggestFor: []string{"rollback", "undo"},
		Args:       cli.RangeArgs(1, 1),
		RunE: withStack(a, false, func(ctx context.Context, c *api.Client, name string) error {
			stack, _, err := c.Stack(ctx, name, api.QueryOptions{})
			if err != nil {
				return err
			}
			to, err := revertTarget(ctx, c, stack, selected, cmd.Flags().Changed("to"), data)
			if err != nil {
				return err
			}
			if data {
				return revertStackData(ctx, a, c, &f, stack, to, yes)
			}
			if err := confirmRevert(ctx, a, c, stack, *to, yes, false); err != nil {
				return err
			}

			started := time.Now()
			resp, err := c.RevertStack(ctx, stack.Name, *to, f.Write(stack.Namespace))
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Reverted stack %q to version %d.\n", stack.Name, *to)
			for _, w := range resp.Warnings {
				fmt.Fprintln(a.Err, "Warning:", w)
			}
			return monitorRevert(ctx, a, c, &f, stack, *to, resp, started)
		}),
		ValidArgsFunction: completeStacks(a),
	}
	f.AddFlags(cmd)
	cmd.Flags().StringVar(&selected, "to", "", "`version` of the stack to revert to, or its commit")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt")
	cmd.Flags().BoolVar(&data, "data", false, "also restore the pool volumes to their contents from before the update")
	return cmd
}

func revertStackData(ctx context.Context, a *cli.App, c *api.Client, f *job.MonitorOptions, stack *api.StackView,
	to *uint64, yes bool) error {
	revert := job.DataRevert{
		Kind: "stack", Namespace: stack.Namespace, Name: stack.Name, Version: to, Yes: yes, Send: c.RevertStackData,
		Describe: func(version uint64) error {
			to = &version
			return confirmRevert(ctx, a, c, stack, version, true, true)
		},
	}
	applied, err := revert.Run(ctx, a, c, f)
	if err != nil {
		return err
	}
	return monitorRevert(ctx, a, c, f, stack, *to, applied, time.Now())
}

// monitorRevert prints what the revert of a stack has left out or stopped, and monitors its jobs.
func monitorRevert(ctx context.Context, a *cli.App, c *api.Client, f *job.MonitorOptions, stack *api.StackView,
	to uint64, resp *api.ApplyResponse, started time.Time) error {
	for _, j := range resp.Stopped {
		fmt.Fprintf(a.Out, "Stopping job %q.\n", j.ID)
	}
	if err := printUnreverted(ctx, a.Out, c, stack, to); err != nil {
		fmt.Fprintln(a.Err, "Warning: cannot tell whether the stack's variables have changed:", err)
	}
	f.Pruned = resp.Stopped
	return job.MonitorAll(ctx, a, c, f, resp.Jobs, started)
}

func completeStacks(a *cli.App) cobra.CompletionFunc {
	return cli.CompleteList(a, (*api.Client).Stacks, func(stack api.StackListItem) string {
		return fmt.Sprintf("%s\t%s", stack.Name, cli.Plural(stack.Jobs, "job"))
	})
}
