package legacy

import (
	"context"
	"errors"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/internal/health/verdict"
	"github.com/drover-io/drover/state"
)

// LacksVerdicts reports whether an error of api.Client.JobVerdict comes from an older agent. Such an agent takes the
// path for that of a job named "<id>/verdict", and rejects the parameters.
func LacksVerdicts(err error) bool { return errors.Is(err, api.ErrInvalid) }

// DeploymentVerdict returns the verdict on a deployment. It reports an overdue one as failed, because the view does not
// distinguish them.
func DeploymentVerdict(d *api.DeploymentView) state.DeploymentVerdict {
	r := &state.Rollout{
		Status: d.Status, Description: d.StatusDescription, Proven: d.Recovered,
		Groups: map[string]state.GroupRollout{},
	}
	for name, g := range d.TaskGroups {
		r.Groups[name] = state.GroupRollout{Canaries: g.DesiredCanaries, Promoted: g.Promoted, Ready: g.Ready}
	}
	return verdict.OfDeployment(r)
}

// Job is what a server has said about a job.
type Job struct {
	client  *api.Client
	view    *api.JobView
	allocs  []api.AllocListItem
	targets *state.Explanation
}

// ReadJob reads the target nodes of a system or sysbatch job. The caller must have read allocs before view, so that the
// job's information about unplaced allocations is never older than the list.
func ReadJob(ctx context.Context, c *api.Client, view *api.JobView, allocs []api.AllocListItem) (j *Job, err error) {
	j = &Job{client: c, view: view, allocs: allocs}
	if verdict.NeedsTargets(view.Job) {
		j.targets, _, err = c.ExplainJob(ctx, view.ID, j.options())
	}
	return j, err
}

func (j *Job) options() api.QueryOptions { return api.QueryOptions{Namespace: j.view.Namespace} }

// Verdict returns the verdict on the job's current version. versions holds the older versions that have allocations.
func (j *Job) Verdict(ctx context.Context, versions map[uint64]*state.Job, q verdict.Query) state.Verdict {
	v := j.input(ctx, j.allocs, versions).Verdict(q)
	if v.Code != state.VerdictUnplaced || !verdict.RunsRemovedGroup(j.view.Job, &v) {
		return v
	}

	// The allocations were read before the job, so the plan that blocked it may have stopped the removed group, and
	// freed what the job needs.
	list := func(ctx context.Context, q api.QueryOptions) ([]api.AllocListItem, api.QueryMeta, error) {
		return j.client.JobAllocations(ctx, j.view.ID, q)
	}
	allocs, _, err := api.All(ctx, list, j.options())
	if err == nil {
		later := j.input(ctx, allocs, versions).Verdict(q)
		if later.Code == state.VerdictUnplaced && verdict.RunsRemovedGroup(j.view.Job, &later) {
			return v
		}
	}

	v.Code, v.Reason = state.VerdictInProgress, verdict.Summary(j.view.Job, v.Total)
	return v
}

func (j *Job) input(ctx context.Context, allocs []api.AllocListItem, versions map[uint64]*state.Job) *verdict.Input {
	in := &verdict.Input{
		Job: j.view.Job, Status: j.view.Status, Condition: j.view.JobSummary.Condition, Targets: j.targets,
		Version: func(v uint64) *state.Job { return versions[v] },
	}
	in.Reschedules = func(id string) bool {
		row, _, err := j.client.Allocation(ctx, id, j.options())
		return err != nil || verdict.Reschedules(j.view.Job, row.Alloc, versions[row.JobVersion]) // an error is retried
	}

	for _, x := range allocs {
		in.Allocs = append(in.Allocs, verdict.Alloc{
			ID: x.ID, Name: x.Name, TaskGroup: x.TaskGroup, Index: x.Index, JobVersion: x.JobVersion,
			CreateIndex: x.CreateIndex, Canary: x.Canary, DesiredStatus: x.DesiredStatus, ClientStatus: x.ClientStatus,
			TaskStates: x.TaskStates, Health: x.Health, Ready: alloc.IsReady(x), Healthy: alloc.IsHealthy(x),
			OnProbation: x.OnProbation, Resizing: x.Resizing, ResizeError: x.ResizeError,
		})
	}
	return in
}
