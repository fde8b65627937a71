package alloc

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// WriteExplanation prints why the allocations of a job can or cannot be placed.
func WriteExplanation(w io.Writer, e *state.Explanation) error {
	for i, g := range e.Groups {
		if i > 0 {
			fmt.Fprintln(w)
		}
		if err := writeGroupExplanation(w, g); err != nil {
			return err
		}
	}
	return nil
}

func writeGroupExplanation(w io.Writer, g state.GroupExplanation) error {
	placed := max(0, min(g.Placed, g.Wanted-g.Unplaced-g.Complete)) // g.Placed includes those being replaced
	fmt.Fprintf(w, "Group %q: %d of %s placed", g.TaskGroup, placed+g.Complete, cli.Plural(g.Wanted, "allocation"))
	if g.Complete > 0 {
		fmt.Fprintf(w, " (%d complete)", g.Complete)
	}
	if old := g.Placed - placed; old > 0 {
		fmt.Fprintf(w, " (plus %d to be replaced or stopped)", old)
	}

	switch {
	case g.Unplaced == 0:
		fmt.Fprintf(w, "; %d of %s could run another\n", g.NodesFeasible, cli.Plural(g.NodesEvaluated, "node"))
	case g.NodesEvaluated == 0:
		_, err := fmt.Fprintf(w, ", %d cannot be placed: the cluster has no nodes\n  Start an agent with --client or "+
			"client { enabled = true }, then check `drover node status`.\n",
			g.Unplaced)
		return err
	default:
		fmt.Fprintf(w, ", %d cannot be placed: %d of %s could run another\n",
			g.Unplaced, g.NodesFeasible, cli.Plural(g.NodesEvaluated, "node"))
	}
	writeWaiting(w, g)
	WritePreempted(w, g)
	WriteReasons(w, g.Reasons)
	if m := g.NearestMiss; m != nil && g.Unplaced > 0 {
		fmt.Fprintf(w, "  Closest fit: %s (%s)\n", m.NodeName, cli.ShortID(m.NodeID, false))
		for _, f := range m.Failed {
			fmt.Fprintf(w, "    %s\n", f)
		}
	}
	WriteSuggestions(w, g.Suggestions)
	for _, preference := range g.Wishes {
		if err := writePreference(w, preference); err != nil {
			return err
		}
	}
	return nil
}

// writeWaiting prints why missing allocations are not placed even though nodes have capacity for them.
func writeWaiting(w io.Writer, g state.GroupExplanation) {
	for _, reason := range g.Waits {
		fmt.Fprintf(w, "  %s\n", reason)
	}
	if g.Delayed > 0 {
		fmt.Fprintf(w, "  %s failed; the reschedule policy delays the next attempt until %s\n",
			cli.Plural(g.Delayed, "allocation"), cli.Time(g.RetryAt))
	}
	if g.GivenUp > 0 {
		fmt.Fprintf(w, "  %s failed, and the reschedule policy allows no more attempts\n",
			cli.Plural(g.GivenUp, "allocation"))
	}
	if g.RetryCommand != "" {
		fmt.Fprintf(w, "  to retry now, run `%s`\n", g.RetryCommand)
	}
	if g.Awaiting > 0 {
		fmt.Fprintf(w, "  %s will be placed after the previous allocation has stopped\n", cli.Plural(g.Awaiting,
			"allocation"))
	}
}

// WritePreempted prints which jobs preempted allocations that have not been replaced.
func WritePreempted(w io.Writer, g state.GroupExplanation) {
	for _, reason := range g.Preempted {
		fmt.Fprintf(w, "  %s\n", reason)
	}
}

// WriteReasons prints how many nodes each reason excludes.
func WriteReasons(w io.Writer, reasons []state.Reason) {
	width := 0
	for _, r := range reasons {
		width = max(width, len(cli.Plural(r.Nodes, "node")))
	}
	for _, r := range reasons {
		detail := r.Detail
		if !strings.HasPrefix(detail, r.Filter+" ") {
			detail = r.Filter + ": " + detail
		}
		fmt.Fprintf(w, "  %*s  %s\n", width, cli.Plural(r.Nodes, "node"), detail)
	}
}

// WriteSuggestions prints the scheduler's suggestions for making a placement possible.
func WriteSuggestions(w io.Writer, all []state.Suggestion) {
	for _, s := range all {
		fmt.Fprintf(w, "  try: %s (it would then fit on %s)\n", s.Change, cli.Plural(s.Nodes, "node"))
	}
}

// writePreference prints how well an affinity or spread is satisfied.
func writePreference(w io.Writer, x state.Wish) error {
	if x.Kind == state.WishAffinity {
		_, err := fmt.Fprintf(w, "  affinity %q, weight %d: %s on %s\n",
			x.Text, x.Weight, cli.Plural(x.Copies, "allocation"),
			cli.Plural(x.Nodes, "matching node"))
		return err
	}
	fmt.Fprintf(w, "  spread over %s, weight %d:\n", x.Text, x.Weight)
	for _, v := range x.Values {
		name := strconv.Quote(v.Value)
		if v.Value == "" {
			name = "nodes without the attribute"
		}
		fmt.Fprintf(w, "    %s: %s on %s, target %.4g\n", name, cli.Plural(v.Copies, "allocation"),
			cli.Plural(v.Nodes, "node"),
			v.Wanted)
	}
	if x.More > 0 {
		fmt.Fprintf(w, "    and %s more\n", cli.Plural(x.More, "value"))
	}
	return nil
}
