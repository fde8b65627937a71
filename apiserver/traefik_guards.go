package apiserver

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/routers"
	"github.com/drover-io/drover/state"
)

// admitGuardedRoutes refuses a command after which the ingress would serve a route without the restriction that
// another project's Traefik puts on its entry point.
func admitGuardedRoutes(snap *state.Snapshot, cmd state.Command) error {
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

	return api.NewError(api.CodeConflict,
		"in that job, "+b.Guard.Remedy()+", or stop it until then; or remove the setting from Traefik, or delete "+
			"that project",
		"the Traefik of project %q has %s, but the built-in ingress would serve service %q of job %q without that",
		b.Guarded.ID, b.Guard, b.Service, b.Routed.ID)
}
