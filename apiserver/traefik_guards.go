package apiserver

import (
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/routers"
	"github.com/drover-io/drover/state"
)

// admitGuardedRoutes refuses a command after which the ingress would serve a route without the restriction that
// another project's Traefik puts on its entry point.
func (c *call) admitGuardedRoutes(snap *state.Snapshot, cmd state.Command) error {
	switch cmd.(type) {
	case state.StartExecJob, state.DispatchJob: // they repeat a job that was admitted
		return nil
	}

	var jobs []*state.Job
	for _, a := range storedJobs(snap, cmd) {
		jobs = append(jobs, a.Job)
	}
	b := routers.FindBypass(snap, jobs)
	if b == nil {
		return nil
	}

	guarded, routed := "a project in namespace "+b.Guarded.Namespace, "a job in another namespace"
	if c.canSeeJobs(b.Guarded.Namespace) {
		guarded = fmt.Sprintf("project %q", b.Guarded.ID)
	}
	if c.canSeeJobs(b.Routed.Namespace) {
		routed = fmt.Sprintf("service %q of job %q in namespace %s", b.Service, b.Routed.ID, b.Routed.Namespace)
	}
	return api.NewError(api.CodeConflict,
		"in that job, "+b.Guard.Remedy()+", or stop it until then; or remove the setting from Traefik",
		"the Traefik of %s has %s, but the built-in ingress would serve %s without that", guarded, b.Guard, routed)
}
