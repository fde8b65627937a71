package soak

import (
	"context"
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/jobfile"
	"github.com/drover-io/drover/state"
)

// deploy changes the release of one task as `drover deploy --env` does.
func (t *trial) deploy(ctx context.Context, c *api.Client, w api.WriteOptions) (*api.JobRegisterResponse, error) {
	step := t.step()
	old, _, err := c.Job(ctx, step.Want.Name, t.query())
	if err != nil {
		return nil, err
	}

	req := deploy.JobGenerateRequest{Job: old.Job, Level: state.MaxLevel, Settings: deploy.JobSettings{
		Group: step.Want.Group(step.Group).Name, Task: step.Deployed.Name,
		Env: map[string]string{"RELEASE": fmt.Sprint(step.Deployed.Release)},
	}}
	if old.HasSubmission {
		source, _, err := c.JobSubmission(ctx, old.ID, old.Version, t.query())
		if err != nil {
			return nil, err
		}
		req.Submission = &source.Submission
	}

	next, err := jobfile.Generate(req, jobspecs.SubmissionParser(nil))
	if err != nil {
		return nil, err
	}
	if req.Submission != nil && next.Submission == nil && !step.Want.Multiregion {
		return nil, fmt.Errorf("the job file was not edited: %q", next.Warnings)
	}
	return c.RegisterJob(ctx, &api.JobRegisterRequest{Job: next.Job, Submission: next.Submission, Pin: api.PinOff}, w)
}
