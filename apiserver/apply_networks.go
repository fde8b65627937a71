package apiserver

import (
	"context"
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/network/refusals"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// checkMayClose returns an error if a request consents to closing projects, but cannot have that effect.
func (c *call) checkMayClose(allow api.Allow) error {
	switch {
	case !allow.ClosedNetworks:
		return nil
	case c.caller.source != nil:
		return api.NewError(api.CodeInvalid, "run `drover apply --close-networks` in a checkout",
			"an apply from Git cannot close the networks of a project, because nobody confirms it")
	}
	return requireLevel(c.s.b.State.Snapshot(), feature.ClosedNetworks)
}

// openProjects returns those of the jobs whose networks block nothing, although they could.
func openProjects(snap *state.Snapshot, jobs []*state.Job) (open []state.JobKey) {
	if snap.Level() < feature.ClosedNetworks {
		return nil
	}

	for _, k := range keysOf(jobs) {
		if j := snap.Job(k.Namespace, k.ID); j != nil && j.IsOpenProject() {
			open = append(open, k)
		}
	}
	return open
}

// closeProjects closes the open projects among jobs that have just been stored, if the request consents. In this order,
// the jobs that the new versions admit are never refused.
func (c *call) closeProjects(jobs []*state.Job, allow api.Allow) error {
	if !allow.ClosedNetworks {
		return nil
	}

	for _, k := range openProjects(c.s.b.State.Snapshot(), jobs) {
		cmd := state.CloseNetworks{Namespace: k.Namespace, JobID: k.ID, Time: c.s.b.Now()}
		if err := c.s.proposeOwn(context.WithoutCancel(c.ctx), cmd); err != nil {
			return fmt.Errorf("job %q was applied, but its networks are still open: %w", k.ID, err)
		}
	}
	return nil
}

func readServiceAccess(c *call, snap *state.Snapshot) ([]api.ServiceAccess, error) {
	service := snap.ServiceName(c.opts.namespace, c.id())
	if service == nil {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover service list`",
			"service %s not found in namespace %s", c.id(), c.opts.namespace)
	}
	return refusals.Explain(snap, service, c.canSeeJobs), nil
}
