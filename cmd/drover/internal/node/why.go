package node

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newNodeWhy(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "NodeID"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "why <node>",
		Short: "Explain which allocations fit on a node",
		Long: `Show a node's free resources. For allocations that cannot be placed, show whether they
would fit on the node and, if not, why. For every other task group, show how many more
allocations would fit.`,
		Example:    "  drover node why m2\n  drover node why --json m2",
		SuggestFor: []string{"explain", "fits"},
		Args:       cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return ShowWhy(cmd.Context(), r, args[0], s)
		},
		ValidArgsFunction: a.CompleteNodes,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

// ShowWhy explains which allocations fit on a node.
func ShowWhy(ctx context.Context, r *cli.Query, prefix string, s cli.Output) error {
	c, err := r.App.Client()
	if err != nil {
		return err
	}
	found, err := cli.Find(ctx, r, api.QueryOptions{}, prefix, c.FindNode)
	if err != nil {
		return err
	}
	e, err := cli.FetchOne(ctx, r, api.QueryOptions{}, found.ID, c.ExplainNode)
	if err != nil {
		return err
	}
	return s.PrintNamed(r.App.Out, e, e.NodeID, func(w io.Writer) error { return writeNodeWhy(w, e) })
}

func writeNodeWhy(w io.Writer, e *state.NodeExplanation) error {
	if err := cli.WriteKeyValues(w,
		"ID", cli.ShortID(e.NodeID, false), "Name", e.NodeName, "Status", e.Status,
		"Eligibility", e.SchedulingEligibility,
	); err != nil {
		return err
	}
	for _, p := range e.Problems {
		fmt.Fprintln(w, "\nNot schedulable:", p)
	}
	fmt.Fprintln(w)
	if err := cli.WriteTable(w, "Resource|Free|"+cli.Header(w, "Of", "Total"), freeResourceRows(e)); err != nil {
		return err
	}
	if len(e.Blocked) > 0 {
		fmt.Fprintln(w, "\nAllocations that cannot be placed")
		if err := cli.WriteTable(w, "Job|Task Group|Not Placed|Would Fit Here|Because",
			fitRows(e.Blocked, true)); err != nil {
			return err
		}
	}
	if len(e.Groups) > 0 {
		fmt.Fprintln(w, "\nOther groups")
		if err := cli.WriteTable(w, "Job|Task Group|Here|More Would Fit|Because",
			fitRows(e.Groups, false)); err != nil {
			return err
		}
	}
	if len(e.Blocked) == 0 && len(e.Groups) == 0 {
		fmt.Fprintln(w, "\nNo jobs.")
	}
	if e.LeftOut > 0 {
		_, err := fmt.Fprintf(w, "%s not shown: too many to check in one request\n", cli.Plural(e.LeftOut,
			"group"))
		return err
	}
	return nil
}

func freeResourceRows(e *state.NodeExplanation) [][]string {
	row := func(name string, free, total int, unit string) []string {
		text := func(n int) string { return strings.TrimSpace(fmt.Sprintf("%d %s", n, unit)) }
		return []string{name, text(free), text(total)}
	}
	rows := [][]string{
		row("CPU", e.Free.CPU, e.Total.CPU, "MHz"), row("Memory", e.Free.MemoryMB, e.Total.MemoryMB, "MiB"),
		row("Disk", e.Free.DiskMB, e.Total.DiskMB, "MiB"),
		row("Dynamic ports", e.Free.DynamicPorts, e.Total.DynamicPorts, ""),
	}
	if e.Total.Cores > 0 {
		rows = append(rows, row("Whole cores", e.Free.Cores, e.Total.Cores, ""))
	}
	for i, d := range e.Total.Devices {
		unit := ""
		if d.Shared {
			unit = "(shared)"
		}
		rows = append(rows, row(d.ID, e.Free.Devices[i].Instances, d.Instances, unit))
	}
	return rows
}

func fitRows(fits []state.NodeFit, blocked bool) [][]string {
	var rows [][]string
	for _, f := range fits {
		reason := strings.Join(f.Failed, "; ")
		if len(f.Failed) == 0 && f.LimitedBy != "" {
			reason = "limited by " + f.LimitedBy
		}
		count := f.Here
		if blocked {
			count = f.Unplaced
		}
		rows = append(rows, []string{f.JobID, f.TaskGroup, strconv.Itoa(count), strconv.Itoa(f.More), reason})
	}
	return rows
}
