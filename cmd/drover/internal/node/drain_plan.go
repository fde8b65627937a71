package node

import (
	"fmt"
	"io"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// writeDrainPlan says what a drain would do to the allocations of a node.
func writeDrainPlan(w io.Writer, p *state.DrainPlan) error {
	if len(p.Allocs) == 0 {
		_, err := fmt.Fprintf(w, "Node %s has no allocations: a drain would only keep new ones away.\n", p.NodeName)
		return err
	}
	var rows [][]string
	for _, s := range p.Allocs {
		rows = append(rows, []string{s.Name, humanize.ShortID(s.AllocID, false), drainStepWords(&s)})
	}
	return cli.WriteTable(w, "Allocation|ID|What Happens", rows)
}

func drainStepWords(s *state.DrainStep) string {
	switch s.Does {
	case state.DrainMoves:
		return "moves to " + s.ToName
	case state.DrainNoRoom:
		return strings.TrimSpace("has no place elsewhere, and stops at the deadline. " + s.Why)
	case state.DrainEnds:
		return "runs to its end, or until the deadline"
	case state.DrainStops:
		return "stops last; its job runs on every node"
	}
	return "stays"
}
