package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// checkPublished returns an error if another program holds a port that the running project publishes. Docker Compose
// fails then too, because clients reach that program.
func (o *applyOptions) checkPublished(ctx context.Context, c *api.Client) error {
	j := o.projectJob
	if j == nil || !o.wait {
		return nil
	}
	found, _, err := c.JobProblems(ctx, j.ID, api.QueryOptions{Namespace: j.Namespace})
	if err != nil {
		return fmt.Errorf("the project runs, but its ports cannot be checked: %w", err)
	}

	for _, p := range found.ForeignPorts {
		if p.HostIP != "" && publishesTCP(j, p.Port) {
			return fmt.Errorf("the project runs, but port %d at %s belongs to another program", p.Port, p.HostIP)
		}
	}
	return nil
}

func publishesTCP(j *state.Job, number int) bool {
	matches := func(p state.Port) bool { return p.Value == number && p.Protocol != state.PortUDP }
	for _, g := range j.TaskGroups {
		for _, n := range g.Networks {
			if n.Mode == state.NetworkBridge && slices.ContainsFunc(n.ReservedPorts, matches) {
				return true
			}
		}
	}
	return false
}
