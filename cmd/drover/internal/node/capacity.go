package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

func newNodeRoom(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Fit"}
	var ask state.RoomAsk
	cmd := &cobra.Command{
		Use:   "room [--cpu <MHz>] [--memory <MiB>]",
		Short: "Find room for allocations",
		Long: `Show how many allocations of a size would fit now beside what runs, and on which
nodes. If fewer fit than --count, show what is missing.`,
		Example: `  drover node room --memory 512 --cpu 500
  drover node room --memory 4096 --count 20 --datacenter dc1`,
		SuggestFor: []string{"free", "capacity"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if ask.CPU+ask.Cores+ask.MemoryMB+ask.DiskMB == 0 {
				return errors.New("missing size of an allocation\n  Add --memory 512 or --cpu 500, for example")
			}
			room, err := c.Room(ctx, &ask)
			if err != nil {
				return err
			}
			return s.Print(a.Out, room, func(w io.Writer) error { return writeRoom(w, room) })
		}),
	}
	fs := cmd.Flags()
	fs.IntVar(&ask.CPU, "cpu", 0, "`MHz` for each allocation")
	fs.IntVar(&ask.Cores, "cores", 0, "whole cores for each allocation")
	fs.IntVar(&ask.MemoryMB, "memory", 0, "`MiB` for each allocation")
	fs.IntVar(&ask.DiskMB, "disk", 0, "`MiB` for each allocation")
	fs.IntVar(&ask.Count, "count", 1, "allocations")
	fs.StringVar(&ask.NodePool, "pool", "", "node pool (default \"default\")")
	fs.StringSliceVar(&ask.Datacenters, "datacenter", nil, "only in this datacenter (repeatable)")
	s.AddJSONFlags(cmd)
	return cmd
}

func writeRoom(w io.Writer, r *state.Room) error {
	fmt.Fprintf(w, "There is room for %s, on %d of %s.\n", humanize.Plural(r.Fit, "allocation"), r.NodesFeasible,
		humanize.Plural(r.NodesEvaluated, "node"))
	if len(r.Nodes) > 0 {
		var rows [][]string
		for _, n := range r.Nodes {
			rows = append(rows, []string{n.NodeName, humanize.ShortID(n.NodeID, false), strconv.Itoa(n.Fit),
				n.LimitedBy})
		}
		fmt.Fprintln(w)
		if err := cli.WriteTable(w, "Node|ID|Fit|Limited By", rows); err != nil {
			return err
		}
		if more := r.NodesFeasible - len(r.Nodes); more > 0 {
			fmt.Fprintf(w, "%s not shown\n", humanize.Plural(more, "node"))
		}
	}
	if r.Fit >= r.Count {
		return nil
	}
	fmt.Fprintf(w, "\n%s cannot be placed\n", humanize.Plural(r.Count-r.Fit, "allocation"))
	alloc.WriteReasons(w, r.Reasons)
	if m := r.NearestMiss; m != nil {
		fmt.Fprintf(w, "  closest node: %s (%s)\n", m.NodeName, humanize.ShortID(m.NodeID, false))
		for _, f := range m.Failed {
			fmt.Fprintf(w, "    %s\n", f)
		}
	}
	alloc.WriteSuggestions(w, r.Suggestions)
	return nil
}
