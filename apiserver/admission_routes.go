package apiserver

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// admitRoutes checks the routes that a command gives to namespaces with a share. Applying it does not repeat the
// checks, so other such commands of these namespaces wait for release, which must be called even after an error.
func (c *call) admitRoutes(cmd state.Command) (release func(), err error) {
	var unlocks []func()
	release = func() {
		for _, unlock := range unlocks {
			unlock()
		}
	}

	if err := checkRunRouters(c.s.b.State.Snapshot(), cmd); err != nil {
		return release, err
	}

	jobs := routedJobs(c.s.b.State.Snapshot(), cmd)
	for _, namespace := range namespacesOf(jobs) {
		unlock, err := c.s.routeChanges.LockContext(c.ctx, namespace)
		if err != nil {
			return release, err
		}
		unlocks = append(unlocks, unlock)
	}
	return release, checkRoutes(c.s.b.State.Snapshot(), cmd, jobs)
}

// checkRunRouters checks the ports of a dispatched run, whose meta may change the tags of its job.
func checkRunRouters(snap *state.Snapshot, cmd state.Command) error {
	dispatch, _ := cmd.(state.DispatchJob)
	parent := snap.Job(dispatch.Namespace, dispatch.JobID)
	if parent == nil || parent.ParameterizedJob == nil {
		return nil
	}

	run := *parent
	run.ParameterizedJob, run.Meta = nil, map[string]string{}
	for _, key := range parent.ParameterizedJob.MetaOptional {
		run.Meta[key] = ""
	}
	maps.Copy(run.Meta, parent.Meta)
	maps.Copy(run.Meta, dispatch.Meta)
	return snap.CheckRouters(&run)
}

// routedJobs returns the jobs that a command stores and that count against a share of the routes.
func routedJobs(snap *state.Snapshot, cmd state.Command) (jobs []*state.Job) {
	switch cmd := cmd.(type) {
	case state.RegisterJob:
		jobs = append(jobs, cmd.Job)
	case state.ApplyJobs:
		for _, a := range cmd.Jobs {
			jobs = append(jobs, a.Job)
		}
	case state.RunAgain:
		jobs = append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.RevertStack:
		next, _ := tryCommand(snap, cmd) // a rejected command changes no job
		for k := range next.JobsDirtySince(snap.Index()) {
			jobs = append(jobs, next.Job(k.Namespace, k.ID))
		}
	}
	return slices.DeleteFunc(jobs, func(j *state.Job) bool { return j == nil || !snap.UsesRouteShare(j) })
}

// namespacesOf returns the sorted namespaces of jobs.
func namespacesOf(jobs []*state.Job) (all []string) {
	for _, j := range jobs {
		all = append(all, j.Namespace)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// checkRoutes returns an error if a command takes a port of another namespace or exceeds a share. jobs is the result of
// routedJobs.
func checkRoutes(snap *state.Snapshot, cmd state.Command, jobs []*state.Job) error {
	if len(jobs) == 0 {
		return nil
	}
	for _, j := range jobs {
		if err := snap.CheckRouters(j); err != nil {
			return err
		}
	}

	next, _ := tryCommand(snap, cmd) // proposing it reports the error
	for _, namespace := range namespacesOf(jobs) {
		if err := snap.CheckRouteBytes(next, namespace); err != nil {
			return err
		}
	}
	return nil
}
