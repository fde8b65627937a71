package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// writeDrainPlan prints what a drain would do to each allocation of a node.
func writeDrainPlan(w io.Writer, p *state.DrainPlan) error {
	if len(p.Allocs) == 0 && len(p.Remaining) > 0 {
		_, err := fmt.Fprintf(w, "Node %s has no allocations. A drain would move %s.\n", p.NodeName,
			cli.Plural(len(p.Remaining)-len(p.Left), "volume"))
		return err
	}
	if len(p.Allocs) == 0 {
		_, err := fmt.Fprintf(w, "Node %s has no allocations: a drain would only prevent new placements.\n", p.NodeName)
		return err
	}
	var rows [][]string
	for _, s := range p.Allocs {
		rows = append(rows, []string{s.Name, cli.ShortID(s.AllocID, false), formatDrainStep(&s)})
	}
	return cli.WriteTable(w, "Allocation|ID|What Happens", rows)
}

func formatDrainStep(s *state.DrainStep) string {
	if s.AllocID == "" {
		return strings.TrimSpace("is sleeping, and cannot wake on another node. " + s.Why)
	}

	switch s.Does {
	case state.DrainMoves:
		return "moves to " + s.ToName
	case state.DrainNoRoom:
		return strings.TrimSpace("cannot be placed elsewhere, and stops at the deadline. " + s.Why)
	case state.DrainEnds:
		return "runs to completion, or until the deadline"
	case state.DrainStops:
		return "stops last, because its job runs on every node"
	}
	return "stays"
}

// warnAboutLeftovers says what a drain that has just started is expected to leave behind.
func warnAboutLeftovers(ctx context.Context, a *cli.App, c *api.Client, nodeID string, spec api.DrainSpec) {
	plan, err := c.PlanDrain(ctx, nodeID, spec)
	if err != nil {
		fmt.Fprintf(a.Err, "Warning: cannot predict the result of the drain: %s\n", cli.BriefError(err))
		return
	}

	if err := leftoverError("the drain is expected to leave", plan.Left); err != nil {
		fmt.Fprintf(a.Err, "Warning: %s\n", err)
	}
}

// checkDrained returns an error if a node is still needed after its drain.
func checkDrained(ctx context.Context, c *api.Client, n api.NodeListItem) error {
	plan, err := c.PlanDrain(ctx, n.ID, api.DrainSpec{})
	if err != nil {
		return fmt.Errorf("the drain of node %s has ended, but its result is unknown: %w", n.Name, err)
	}
	return leftoverError("the drain of node "+n.Name+" has left", plan.Remaining)
}

// checkLastDrain returns the result of a drain that may have just ended.
func checkLastDrain(ctx context.Context, c *api.Client, n api.NodeListItem) error {
	switch view, _, err := c.Node(ctx, n.ID, api.QueryOptions{}); {
	case err != nil:
		return err
	case view.DrainAborted:
		return abortedDrainError(ctx, c, n)
	case view.Eligibility != state.NodeEligible:
		return checkDrained(ctx, c, n)
	}
	return nil
}

// abortedDrainError describes a drain that the cluster has canceled.
func abortedDrainError(ctx context.Context, c *api.Client, n api.NodeListItem) error {
	aborted := fmt.Errorf("the drain of node %s has failed, because a volume could not leave; the node is eligible "+
		"again, so that its services can run there", n.Name)
	plan, err := c.PlanDrain(ctx, n.ID, api.DrainSpec{})
	if err != nil {
		return errors.Join(aborted, err)
	}
	return errors.Join(aborted, leftoverError("It would have left", plan.Remaining))
}

// leftoverError describes what a drain leaves behind, or returns nil if there is nothing.
func leftoverError(prefix string, all []state.DrainLeftover) error {
	var details strings.Builder
	counts := map[string]int{}
	for _, x := range all {
		counts[x.Kind]++
		name := fmt.Sprintf("%q", x.Name)
		if x.Namespace != "" && x.Namespace != api.DefaultNamespace {
			name += " in namespace " + x.Namespace
		}

		line := "Volume " + name + " stays on the node. "
		if x.Kind == state.LeftService {
			line = "Job " + name + " cannot run on another node. "
		}
		details.WriteString("\n  " + cli.OneLine(strings.TrimSpace(line+x.Why)))
		if x.Remedy != "" {
			details.WriteString("\n    " + cli.OneLine(x.Remedy))
		}
	}

	var parts []string
	if n := counts[state.LeftService]; n > 0 {
		parts = append(parts, cli.Plural(n, "service")+" down")
	}
	if n := counts[state.LeftVolume]; n > 0 {
		parts = append(parts, "the only copy of "+cli.Plural(n, "volume")+" behind")
	}
	if len(parts) == 0 {
		return nil
	}
	return fmt.Errorf("%s %s%s", prefix, strings.Join(parts, " and "), &details)
}
