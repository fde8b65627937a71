package alloc

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newAllocWhy(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "AllocID"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "why <allocation|job>",
		Short: "Explain why an allocation was placed on its node",
		Long: `Show the placement score of an allocation's node, the scores of the best
alternatives, and why the remaining nodes are excluded. Scores are computed from
the current state of the cluster, as if the allocation were being placed now.
Notes list what has changed since the placement.`,
		Example:    "  drover alloc why 8f3c\n  drover alloc why --json 8f3c",
		SuggestFor: []string{"explain"},
		Args:       cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return ShowWhy(cmd.Context(), r, args[0], s)
		},
		ValidArgsFunction: a.CompleteAllocs,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

// ShowWhy explains the placement of an allocation.
func ShowWhy(ctx context.Context, r *cli.Query, prefix string, s cli.Output) error {
	c, err := r.App.Client()
	if err != nil {
		return err
	}
	found, err := cli.Find(ctx, r, api.QueryOptions{}, prefix, cli.AllocFinder(c))
	if err != nil {
		return err
	}
	e, err := cli.FetchOne(ctx, r, api.QueryOptions{Namespace: found.Namespace}, found.ID, c.ExplainAllocation)
	if err != nil {
		return err
	}
	return s.PrintNamed(r.App.Out, e, e.AllocID, func(w io.Writer) error { return writeAllocWhy(w, e) })
}

func writeAllocWhy(w io.Writer, e *state.AllocExplanation) error {
	if err := cli.WriteKeyValues(w,
		"ID", cli.ShortID(e.AllocID, false), "Name", e.Name, "Job ID", e.JobID,
		"Job Version", strconv.FormatUint(e.JobVersion, 10), "Node ID", cli.ShortID(e.Chosen.NodeID, false),
		"Node Name", e.Chosen.NodeName, "Placed", cli.Time(e.PlacedAt), "Algorithm", cli.OrDash(e.Algorithm),
	); err != nil {
		return err
	}
	fmt.Fprintf(w, "\nFeasible nodes if placed now: %d of %d\n", e.NodesFeasible, e.NodesEvaluated)
	if err := writeRanks(w, e); err != nil {
		return err
	}
	if len(e.Chosen.Scores) > 0 {
		fmt.Fprintf(w, "\nNode %s\n", e.Chosen.NodeName)
		var rows [][]string
		for _, s := range e.Chosen.Scores {
			rows = append(rows, []string{s.Name, formatScore(s.Score), s.Detail})
		}
		if err := cli.WriteTable(w, "Score|Value|Because", rows); err != nil {
			return err
		}
	}
	for _, f := range e.Chosen.Failed {
		fmt.Fprintf(w, "\nNode %s is infeasible: %s\n", e.Chosen.NodeName, f)
	}
	if len(e.Reasons) > 0 {
		fmt.Fprintln(w, "\nExcluded nodes")
		WriteReasons(w, e.Reasons)
	}
	for _, n := range e.Notes {
		if _, err := fmt.Fprintln(w, "\nNote:", n); err != nil {
			return err
		}
	}
	return nil
}

// writeRanks prints a table that compares the allocation's node with the best alternatives.
func writeRanks(w io.Writer, e *state.AllocExplanation) error {
	nodes := e.RunnersUp
	if e.Chosen.Rank > 0 {
		at := 0
		for at < len(nodes) && nodes[at].Rank < e.Chosen.Rank {
			at++
		}
		nodes = slices.Insert(slices.Clone(nodes), at, e.Chosen)
	}
	if len(nodes) == 0 {
		_, err := fmt.Fprintln(w, "  none")
		return err
	}
	header := "Rank|Node|Score"
	for _, s := range nodes[0].Scores {
		header += "|" + s.Name
	}
	var rows [][]string
	for _, n := range nodes {
		name := n.NodeName
		if n.NodeID == e.Chosen.NodeID {
			name += " (current)"
		}
		row := []string{strconv.Itoa(n.Rank), name, formatScore(n.Score)}
		for _, s := range n.Scores {
			row = append(row, formatScore(s.Score))
		}
		rows = append(rows, row)
	}
	return cli.WriteTable(w, header, rows)
}

func formatScore(f float64) string { return strconv.FormatFloat(f, 'f', 3, 64) }
