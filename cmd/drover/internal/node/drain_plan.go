package node

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// writeDrainPlan prints what a drain would do to each allocation of a node.
func writeDrainPlan(w io.Writer, p *state.DrainPlan) error {
	if len(p.Allocs) == 0 {
		_, err := fmt.Fprintf(w, "Node %s has no allocations: a drain would only prevent new placements.\n", p.NodeName)
		return err
	}
	var rows [][]string
	for _, s := range p.Allocs {
		rows = append(rows, []string{s.Name, humanize.ShortID(s.AllocID, false), formatDrainStep(&s)})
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

// warnAboutSleeping names the sleeping groups that need a drained node. The drain does not wait for them.
func warnAboutSleeping(ctx context.Context, a *cli.App, c *api.Client, nodeID string, spec api.DrainSpec) {
	plan, err := c.PlanDrain(ctx, nodeID, spec)
	if err != nil {
		fmt.Fprintf(a.Err, "Warning: cannot check for sleeping services: %s\n", humanize.BriefError(err))
		return
	}

	for _, s := range plan.Allocs {
		if s.AllocID == "" {
			fmt.Fprintf(a.Err, "Warning: %s\n", cli.OneLine(s.Name+" "+formatDrainStep(&s)))
		}
	}
}
