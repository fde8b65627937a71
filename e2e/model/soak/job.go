package soak

import (
	"context"
	"slices"

	"github.com/drover-io/drover/api"
)

// mainTask is the task of each job whose responses the invariants check.
const mainTask = "main"

// kind determines what the model expects of a job.
type kind int

const (
	service  kind = iota // count ready allocations behind a service with the job's name
	system               // one ready allocation on each node
	periodic             // keeps completing runs
	batch                // completes once; no operation touches it
)

// job is a job in the mix, with the model's expectations for it.
type job struct {
	namespace, id string // the namespace may be "" for the default
	kind          kind
	counts        []int    // counts that a service may be scaled to; it starts with the first
	sidecars      []string // tasks that run alongside the main task
	host          string   // host of the ingress route
	tags          []string // further tags of its service
	ordered       bool     // its group is ordered, so it has no canaries
	file          string   // the body of the job block, a text/template with [[ and ]]
	// wantValues returns the values that the main task must report in workload.Status.Sees. The words of each value may
	// be in any order.
	wantValues func(*model, *view) map[string]string

	spec  spec // the last good version that was submitted
	count int  // the last count that was submitted
	// specs and sizes are the good versions and the counts that the job has had since the cluster last converged.
	specs []spec
	sizes []int
	// rollback is set if the latest version will fail. The job may then converge on any of specs and sizes, depending
	// on which had become stable.
	rollback bool
	stable   bool // the job has converged since it was last stopped, so it can roll back
	stopped  bool
	purged   bool

	budget budget
}

func (j *job) service() Service { return Service{Namespace: j.namespace, Name: j.id, Host: j.host} }

func (j *job) query() api.QueryOptions { return api.QueryOptions{Namespace: j.namespace} }

// isMainProcess reports whether p is a process of the job's main task.
func (j *job) isMainProcess(p Process) bool {
	return p.Env["NOMAD_NAMESPACE"] == j.namespace && p.Env["NOMAD_JOB_ID"] == j.id && p.task() == mainTask
}

// expect records a version that the cluster has accepted.
func (j *job) expect(s spec, count int) {
	j.stopped = false
	j.purged = false
	j.rollback = s.Broken != ""
	j.count, j.sizes = count, append(j.sizes, count)
	if !j.rollback {
		j.spec, j.specs = s, append(j.specs, s)
	}
}

// allows reports whether the job may converge on the given version and count.
func (j *job) allows(s spec, count int) bool {
	if j.rollback {
		return slices.Contains(j.specs, s) && slices.Contains(j.sizes, count)
	}
	return s == j.spec && (j.kind != service || count == j.count)
}

// markConverged records the version and count on which the job has converged.
func (j *job) markConverged(s spec, count int) {
	j.specs = nil
	j.sizes = nil
	j.stable = true
	j.expect(s, count)
}

// submit registers a version of a job.
func (m *model) submit(ctx context.Context, j *job, s spec) error {
	file, err := m.render(j, s, j.count)
	if err != nil {
		return err
	}
	err = m.write(ctx, j.namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.RegisterJob(ctx, &api.JobRegisterRequest{Job: file}, w))
	})
	if err == nil {
		j.expect(s, j.count)
	}
	return err
}

// stop stops or purges a job.
func (m *model) stop(ctx context.Context, j *job, purge bool) error {
	j.budget.lower(0)
	j.stopped = true
	j.purged = purge
	j.stable = false
	return m.write(ctx, j.namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.StopJob(ctx, j.id, purge, w))
	})
}

// start starts a stopped job: with `job start` if its last version is known to be good, and otherwise from its file.
func (m *model) start(ctx context.Context, j *job) error {
	// After a stop during a deployment, `job start` may choose the version that last served.
	wasUpdating := slices.ContainsFunc(j.specs, func(s spec) bool { return s != j.spec })
	if j.purged || j.rollback || wasUpdating {
		m.log("job run %s %+v", j.id, j.spec)
		return m.submit(ctx, j, j.spec)
	}
	m.log("job start %s", j.id)
	j.stopped = false
	return m.write(ctx, j.namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.StartJob(ctx, j.id, w))
	})
}
