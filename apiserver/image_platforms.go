package apiserver

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images/pinning"
	"github.com/drover-io/drover/state"
)

// describeImages is inspectImages for a request. Like pinJobs, it contacts registries only for a caller who may submit
// the job. pending are the variables that will be stored with the jobs. After pinJobs, the answers are in the cache.
func (c *call) describeImages(pending []api.Variable, jobs ...*state.Job) (map[*state.Job][]string, error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.registryWait())
	defer cancel()

	snap := c.s.b.State.Snapshot()
	mayAsk := func(j *state.Job) bool { return c.grant.Allows(api.CapSubmitJob, j.Namespace) }
	return c.s.inspectImages(ctx, c.resolver(ctx, snap, c.authVariables(snap, pending)), mayAsk, jobs...)
}

// describeJob is describeImages for one job.
func (c *call) describeJob(job *state.Job) (warnings []string, err error) {
	all, err := c.describeImages(nil, job)
	return all[job], err
}

// describeOwn is inspectImages for a new version of a stored job, outside a request.
func (s *Server) describeOwn(ctx context.Context, snap *state.Snapshot, job *state.Job) error {
	_, err := s.inspectImages(ctx, s.ownResolver(ctx, snap), func(*state.Job) bool { return true }, job)
	return err
}

// describeApplied is describeImages for the jobs of an apply request. It adds the warnings to their notes.
func (c *call) describeApplied(req *applyEnvelope, jobs []*state.Job, notes []jobNotes) error {
	pending := req.secrets.changed
	for _, v := range req.Variables {
		name := api.VariableMetadata{Namespace: v.Namespace, Path: v.Path}
		pending = append(pending, api.Variable{VariableMetadata: name, Items: v.Items})
	}

	warnings, err := c.describeImages(pending, jobs...)
	for i, j := range jobs {
		notes[i].warnings = append(notes[i].warnings, warnings[j]...)
	}
	return err
}

// admitPlatforms refuses a command that gives a job an image which none of its nodes can run.
func (s *Server) admitPlatforms(snap *state.Snapshot, cmd state.Command) error {
	switch cmd := cmd.(type) {
	case state.RegisterJob:
		if cmd.Stopped || cmd.Scales {
			return nil
		}
	case state.ApplyJobs, state.RevertStack:
	default:
		return nil
	}

	for _, a := range storedJobs(snap, cmd) {
		if err := s.checkPlatforms(snap, a.Job); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) checkPlatforms(snap *state.Snapshot, job *state.Job) *api.Error {
	if s.b.Decider.Suits == nil {
		return nil
	}
	return pinning.CheckPlatforms(snap, job, s.b.Decider.Suits)
}

// planWarnings returns the caveats of a planned job, and whether admitPlatforms would refuse it.
func (c *call) planWarnings(snap *state.Snapshot, job *state.Job) []string {
	warnings := c.caveats(snap, job)
	if err := c.s.checkPlatforms(snap, job); err != nil {
		warnings = append(warnings, "the cluster would refuse "+err.Message)
	}
	return warnings
}
