package manifest

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/cmd/drover/internal/job"
)

// NewStackCommand returns the `stack` command.
func NewStackCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("stack", "Manage stacks: named sets of jobs that are applied together",
		"  drover apply -f shop/ --stack shop\n  drover stack status shop",
		newStackList(a),
		newStackStatus(a),
		newStackRevert(a),
	), "stacks", "release", "app")
}

func newStackList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List stacks",
		Example:    "  drover stack list\n  drover stack list -o name",
		SuggestFor: []string{"ls", "get"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			stacks, err := cli.FetchAll(ctx, r, r.ListOptions(), c.Stacks)
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, cli.List[api.StackListItem]{
				Items: stacks, Empty: "There are no stacks. Make one: drover apply -f <directory> --stack <name>",
				Name: func(k api.StackListItem) string { return k.Name },
				Columns: []cli.Column[api.StackListItem]{
					{Header: "Name", Cell: func(k api.StackListItem) string { return k.Name }},
					{Header: "Namespace", Cell: func(k api.StackListItem) string { return k.Namespace }},
					{Header: "Version", Cell: func(k api.StackListItem) string { return fmt.Sprint(k.Version) }},
					{Header: "Jobs", Cell: func(k api.StackListItem) string { return strconv.Itoa(k.Jobs) }},
					{Header: "Running", Cell: func(k api.StackListItem) string { return strconv.Itoa(k.Running) }},
					{Header: "Applied", Cell: func(k api.StackListItem) string { return humanize.Time(k.SubmitTime) }},
				},
			})
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	return cmd
}

func newStackStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "status <stack>",
		Short:      "Show the jobs and versions of a stack",
		Example:    "  drover stack status shop",
		SuggestFor: []string{"info", "describe", "inspect", "show", "history"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			k, err := cli.Fetch(r, api.QueryOptions{}, func(q api.QueryOptions) (*api.StackView, api.QueryMeta, error) {
				return c.Stack(ctx, args[0], q)
			})
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, k, k.Name, func(w io.Writer) error { return writeStack(w, k) })
		}),
		ValidArgsFunction: completeStacks(a),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func writeStack(w io.Writer, k *api.StackView) error {
	now := k.Versions[0]
	if err := cli.WriteKeyValues(w, "Name", k.Name, "Namespace", k.Namespace, "Version", strconv.FormatUint(now.Version,
		10),
		"Applied", humanize.Time(now.Time)); err != nil {
		return err
	}
	applied := map[string]uint64{}
	for _, j := range now.Jobs {
		applied[j.ID] = j.Version
	}
	fmt.Fprintln(w, "\nJobs")
	var rows [][]string
	for _, j := range k.Jobs {
		at, was := applied[j.ID]
		rows = append(rows, []string{j.ID, j.Type, j.Status, strconv.FormatUint(j.Version, 10), changeOf(&j, at, was)})
	}
	if err := cli.WriteTable(w, "ID|Type|Status|Version|Since Applied", rows); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nVersions")
	rows = nil
	for _, v := range k.Versions {
		rows = append(rows, []string{strconv.FormatUint(v.Version, 10), humanize.Time(v.Time),
			strconv.Itoa(len(v.Jobs)),
			humanize.OrDash(v.Reason)})
	}
	return cli.WriteTable(w, "Version|Applied|Jobs|Reason", rows)
}

// changeOf says what somebody did to a job after its stack was applied with it at a version, if it was.
func changeOf(j *api.JobListItem, at uint64, was bool) string {
	switch {
	case j.Stop && !was:
		return "no part of it"
	case j.Stop:
		return "stopped"
	case !was:
		return "started"
	case at != j.Version:
		return fmt.Sprintf("changed, was version %d", at)
	}
	return "unchanged"
}

func newStackRevert(a *cli.App) *cobra.Command {
	var f job.MonitorOptions
	var to cli.OptionalUint
	cmd := &cobra.Command{
		Use:   "revert <stack>",
		Short: "Revert all jobs of a stack to an earlier version",
		Long: `Bring every job of a stack to the version that it had after an earlier apply, by
default the last but one, and stop jobs that did not belong to the stack then: all
of them, or none. "drover stack status" lists the versions. The jobs are monitored
until they run; interrupting the command does not stop them.

Exit codes: as of "drover job run".`,
		Example:    "  drover stack revert shop\n  drover stack revert shop --to 3",
		SuggestFor: []string{"rollback", "undo"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			k, _, err := c.Stack(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			if to.Value == nil && len(k.Versions) < 2 {
				return fmt.Errorf("stack %q has only version %d; there is nothing to revert to", k.Name,
					k.Versions[0].Version)
			}
			if to.Value == nil {
				to.Value = &k.Versions[1].Version
			}
			started := time.Now()
			resp, err := c.RevertStack(ctx, k.Name, *to.Value, api.WriteOptions{Namespace: k.Namespace})
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Reverted stack %q to version %d.\n", k.Name, *to.Value)
			if err := sayStopped(a.Out, resp.Stopped); err != nil {
				return err
			}
			return followAll(ctx, a, c, &f, resp.Jobs, started)
		}),
		ValidArgsFunction: completeStacks(a),
	}
	f.AddFlags(cmd)
	cmd.Flags().Var(&to, "to", "`version` of the stack to revert to")
	return cmd
}

func completeStacks(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
			stacks, _, err := c.Stacks(ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
			var out []string
			for _, k := range stacks {
				out = append(out, fmt.Sprintf("%s\t%s", k.Name, humanize.Plural(k.Jobs, "job")))
			}
			return out, err
		})
	}
}
