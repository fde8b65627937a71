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
	"github.com/drover-io/drover/state/cause"
)

// StartDrain starts the drain of a node. If that moves published ports, it names them first, and asks unless yes is
// set.
func StartDrain(ctx context.Context, a *cli.App, c *api.Client, nodeID string, req api.DrainRequest, yes bool) error {
	_, err := c.DrainNode(ctx, nodeID, req, api.WriteOptions{})
	if refusal, ok := errors.AsType[*api.Error](err); !ok || refusal.Cause != cause.Moves {
		return err
	}

	plan, err := c.PlanDrain(ctx, nodeID, *req.DrainSpec)
	if err != nil {
		return err
	}
	if err := writeMoves(a.Err, plan.Moves); err != nil {
		return err
	}
	if !yes {
		if err := a.Confirm(fmt.Sprintf("Drain node %s?", plan.NodeName)); err != nil {
			return err
		}
	}

	req.AllowMoves = true
	_, err = c.DrainNode(ctx, nodeID, req, api.WriteOptions{})
	return err
}

// writeMoves prints what services lose by a drain.
func writeMoves(w io.Writer, moves []state.DrainMove) error {
	if len(moves) == 0 {
		return nil
	}

	var text strings.Builder
	text.WriteString("These services leave the node if another can run them, and do not return to it:\n")
	for _, m := range moves {
		name := m.JobID
		if m.TaskGroup != "" {
			name += "." + m.TaskGroup
		}
		if m.Namespace != "" && m.Namespace != api.DefaultNamespace {
			name += " in namespace " + m.Namespace
		}
		fmt.Fprintf(&text, "  %s\n", cli.OneLine(name+" "+m.Loss()))
	}

	_, err := io.WriteString(w, text.String())
	return err
}
