package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// offerToClose asks a person at a terminal whether to close the projects that the apply would leave open. --yes is no
// answer, because pipelines pass it.
func (o *applyOptions) offerToClose(ctx context.Context, a *cli.App, c *api.Client, s *jobSet) error {
	hasPerson := o.git == nil && !o.yes && cli.IsTerminal(a.In)
	updatesProject := func(j api.ApplyJob) bool { return j.JobModifyIndex > 0 && j.Job.IsProject() }
	isClosed := o.storedProject != nil && o.storedProject.NetworksClosed
	if !hasPerson || isClosed || s.Allow.ClosedNetworks || !slices.ContainsFunc(s.Jobs, updatesProject) {
		return nil
	}

	plan, err := s.plan(ctx, c)
	if err != nil || len(plan.Plan.OpenProjects) == 0 {
		return err
	}
	for _, k := range plan.Plan.OpenProjects {
		fmt.Fprintf(a.Err, "Other jobs can connect to all services of project %q.\n", k.ID)
	}
	fmt.Fprintln(a.Err, "Once its networks are closed, a service accepts only those on its networks, the jobs in\n"+
		"x-drover.allow_jobs, the ingress and the clients of its published ports. Nothing restarts.")

	// Any other answer leaves them open, and the apply continues.
	s.Allow.ClosedNetworks = a.Confirm("Close them?") == nil
	return nil
}

func warnOfOpenProjects(a *cli.App, plan api.Plan) {
	for _, k := range plan.OpenProjects {
		a.Warnf("the networks of project %q are open to other jobs; to close them, add --close-networks", k.ID)
	}
}
