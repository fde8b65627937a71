package manifest

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// checkRemoved reports the policies, services and routes that the jobs would lose.
func (o *applyOptions) checkRemoved(ctx context.Context, a *cli.App, c *api.Client, s *jobSet) error {
	// kubectl keeps the objects that an apply leaves out, so only --prune shows that the user wants to delete them.
	if o.converted == nil || o.prune {
		return nil
	}

	for _, j := range s.Jobs {
		if j.JobModifyIndex == 0 {
			continue
		}
		stored, _, err := c.Job(ctx, j.Job.ID, api.QueryOptions{Namespace: j.Job.Namespace})
		if err != nil {
			return err
		}

		if hasPolicy(stored.TaskGroups) && !hasPolicy(j.Job.TaskGroups) {
			return fmt.Errorf("nothing was applied because job %q would lose its network policy\n  Include its "+
				"NetworkPolicy. To admit all clients, apply the whole application with --stack NAME --prune", j.Job.ID)
		}

		kept := providedServices(j.Job.TaskGroups)
		for _, name := range cli.SortedKeys(providedServices(stored.TaskGroups)) {
			if !kept[name] {
				fmt.Fprintf(a.Err, "Warning: job %q loses the service %q and its routes. To keep them, apply all "+
					"objects of the application together.\n", j.Job.ID, name)
			}
		}
	}
	return nil
}

func hasPolicy(groups []state.TaskGroup) bool {
	return slices.ContainsFunc(groups, func(g state.TaskGroup) bool { return len(g.AllowFrom()) > 0 })
}

func providedServices(groups []state.TaskGroup) map[string]bool {
	names := map[string]bool{}
	for i := range groups {
		for _, s := range groups[i].AllServices() {
			names[s.Name] = true
		}
	}
	return names
}
