package job

import (
	"context"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// ReadRelease returns the record of a stored job.
func ReadRelease(ctx context.Context, c *api.Client, j *api.JobView) (state.Release, error) {
	if j.Release != nil {
		return *j.Release, nil
	}

	// The servers are below level 8.
	text, _, err := c.JobSubmission(ctx, j.ID, j.Version, api.QueryOptions{Namespace: j.Namespace})
	if cli.IsNotFound(err) {
		return state.InferRelease(j.Job, nil), nil
	} else if err != nil {
		return state.Release{}, err
	}
	return state.InferRelease(j.Job, &text.Submission), nil
}

// CurrentRelease returns the record of a job's current version.
func CurrentRelease(ctx context.Context, c *api.Client, namespace, id string) (state.Release, error) {
	view, _, err := c.Job(ctx, id, api.QueryOptions{Namespace: namespace})
	if err != nil {
		return state.Release{}, err
	}
	return ReadRelease(ctx, c, view)
}

// Release returns the record of the most recently parsed file. A user may keep the first line that `drover deploy` has
// written, and so leave the file's auto_revert to that command; see snaprestore.OrdersRevert.
func (f *FileOptions) Release() *state.Release {
	if f.Submission != nil && strings.HasPrefix(f.Submission.Source, deploy.Header) {
		return &state.Release{Origin: state.FromDeploy}
	}
	return &state.Release{Origin: state.FromJobFile}
}
