package apiserver

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// metaAllowMoves is the key of a drain's metadata that stands for AllowMoves, which Nomad's clients cannot send.
const metaAllowMoves = "allow_moves"

// checkDrainMoves refuses to start a drain that would take a service from its address, unless the request allows that.
func (c *call) checkDrainMoves(req *api.DrainRequest) error {
	if req.DrainSpec == nil || req.AllowMoves || req.Meta[metaAllowMoves] == "true" {
		return nil
	}

	plan, err := c.drainPlan(c.s.b.State.Snapshot(), req.DrainSpec)
	if err != nil || len(plan.Moves) == 0 {
		return err
	}

	var losses []string
	for _, m := range plan.Moves {
		losses = append(losses, describeMove(m))
	}
	hint := "to accept that, send AllowMoves, or from Nomad's CLI add -meta " + metaAllowMoves + "=true; a reboot " +
		"needs no drain"
	e := api.NewError(api.CodeConflict, hint, "node %s was not drained, because %s", plan.NodeName,
		strings.Join(losses, "; "))
	e.Cause = cause.Moves
	return e
}

func describeMove(m state.DrainMove) string {
	if m.TaskGroup == "" {
		return "a service that you cannot see " + m.Loss()
	}
	return fmt.Sprintf("service %q of job %q %s", m.TaskGroup, m.JobID, m.Loss())
}
