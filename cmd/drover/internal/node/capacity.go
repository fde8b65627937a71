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
	"github.com/drover-io/drover/state"
)

func newNodeRoom(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Fit"}
	var req state.RoomAsk
	cmd := &cobra.Command{
		Use:   "room [--cpu <MHz>] [--memory <MiB>]",
		Short: "Show how many allocations of a given size would fit",
		Long: `Show how many more allocations of the given size the cluster has capacity for, and on
which nodes. If fewer than --count fit, show which resources are missing.`,
		Example: `  drover node room --memory 512 --cpu 500
  drover node room --memory 4096 --count 20 --datacenter dc1`,
		SuggestFor: []string{"free", "capacity"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if req.CPU+req.Cores+req.MemoryMB+req.DiskMB == 0 {
				return errors.New("missing allocation size\n  For example, add --memory 512 or --cpu 500")
			}
			room, err := c.Room(ctx, &req)
			if err != nil {
				return err
			}
			return s.Print(a.Out, room, func(w io.Writer) error { return writeCapacity(w, room) })
		}),
	}
	fs := cmd.Flags()
	fs.IntVar(&req.CPU, "cpu", 0, "CPU per allocation, in `MHz`")
	fs.IntVar(&req.Cores, "cores", 0, "dedicated cores per allocation")
	fs.IntVar(&req.MemoryMB, "memory", 0, "memory per allocation, in `MiB`")
	fs.IntVar(&req.DiskMB, "disk", 0, "disk space per allocation, in `MiB`")
	fs.IntVar(&req.Count, "count", 1, "number of allocations to place")
	fs.StringVar(&req.NodePool, "pool", "", "node pool (default \"default\")")
	fs.StringSliceVar(&req.Datacenters, "datacenter", nil, "consider only this datacenter (repeatable)")
	s.AddJSONFlags(cmd)
	return cmd
}

func writeCapacity(w io.Writer, r *state.Room) error {
	fmt.Fprintf(w, "The cluster has capacity for %s, on %d of %s.\n", cli.Plural(r.Fit, "allocation"),
		r.NodesFeasible,
		cli.Plural(r.NodesEvaluated, "node"))
	if len(r.Nodes) > 0 {
		var rows [][]string
		for _, n := range r.Nodes {
			rows = append(rows, []string{n.NodeName, cli.ShortID(n.NodeID, false), strconv.Itoa(n.Fit),
				n.LimitedBy})
		}
		fmt.Fprintln(w)
		if err := cli.WriteTable(w, "Node|ID|Fit|Limited By", rows); err != nil {
			return err
		}
		if omitted := r.NodesFeasible - len(r.Nodes); omitted > 0 {
			fmt.Fprintf(w, "%s not shown\n", cli.Plural(omitted, "node"))
		}
	}
	if r.Fit >= r.Count {
		return nil
	}
	fmt.Fprintf(w, "\n%s cannot be placed\n", cli.Plural(r.Count-r.Fit, "allocation"))
	alloc.WriteReasons(w, r.Reasons)
	if m := r.NearestMiss; m != nil {
		fmt.Fprintf(w, "  closest node: %s (%s)\n", m.NodeName, cli.ShortID(m.NodeID, false))
		for _, f := range m.Failed {
			fmt.Fprintf(w, "    %s\n", f)
		}
	}
	alloc.WriteSuggestions(w, r.Suggestions)
	return nil
}
