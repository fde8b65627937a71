package apiserver

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

func deploymentHandlers() handlers {
	return handlers{
		"deployment.list":        read(listDeployments, watchJobs),
		"deployment.read":        read(readDeployment, watchAllJobs),
		"deployment.allocations": read(listDeploymentAllocs, watchAllJobs),
		"job.deployments":        read(listJobDeployments, watchJob),
		"job.deployment":         read(readJobDeployment, watchJob),
		"job.verdict":            read(readJobVerdict, watchJob),
		"deployment.promote":     withBody(promoteDeployment),
		"deployment.pause":       withBody(pauseDeployment),
		"deployment.fail":        respond(failDeployment),
		"deployment.health":      withBody(setAllocHealth),
	}
}

func deploymentView(snap *state.Snapshot, d *state.Deployment) api.DeploymentView {
	j := d.Job
	v := api.DeploymentView{
		ID: d.ID, Namespace: j.Namespace, JobID: j.ID, JobVersion: j.Version, JobCreateIndex: j.CreateIndex,
		JobModifyIndex: j.JobModifyIndex, TaskGroups: map[string]api.DeploymentGroup{}, Status: d.Rollout.Status,
		StatusDescription: d.Rollout.Description, CreateTime: snap.Date(j.SubmitTime), CreateIndex: j.JobModifyIndex,
		ModifyIndex: d.Rollout.ModifyIndex, Verdict: verdict.OfDeployment(d.Rollout),
	}
	v.Recovered = v.Verdict.Code == state.VerdictRecovered
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		r, watched := d.Rollout.Groups[g.Name]
		if !watched {
			continue
		}
		n := snap.DeploymentGroup(d, g.Name)
		out := api.DeploymentGroup{
			AutoRevert: g.Update.AutoRevert, AutoPromote: g.Update.AutoPromote,
			ProgressDeadline: int64(g.Update.ProgressDeadline), Promoted: r.Promoted, Ready: r.Ready,
			PlacedCanaries: n.Canaries, DesiredCanaries: desiredCanaries(j, r), DesiredTotal: snap.Wanted(j, g),
			PlacedAllocs: n.Placed, HealthyAllocs: n.Healthy, UnhealthyAllocs: n.Unhealthy,
		}
		if d.Rollout.Status == state.RolloutRunning && !r.Ready && r.Since > 0 && out.ProgressDeadline > 0 {
			out.RequireProgressBy = snap.Date(snap.ProgressDue(j, g, r.Since))
		}
		v.TaskGroups[g.Name] = out
	}
	return v
}

// desiredCanaries returns the number of canaries of a group, which may have been scaled below its canary count.
func desiredCanaries(j *state.Job, r state.GroupRollout) int {
	if r.Canarying() && !state.OnEveryNode(j.Type) {
		return min(r.Canaries, max(1, r.Count))
	}
	return r.Canaries
}

// deployments yields the deployments in a namespace ("*" for all), newest first within each job.
func deployments(snap *state.Snapshot, namespace string) iter.Seq[*state.Deployment] {
	return func(yield func(*state.Deployment) bool) {
		for j := range snap.JobsByPrefix(namespace, "") {
			for d := range snap.Deployments(j) {
				if !yield(d) {
					return
				}
			}
		}
	}
}

func listDeployments(c *call, snap *state.Snapshot) ([]api.DeploymentView, error) {
	var all []*state.Deployment
	for d := range deployments(snap, c.opts.namespace) {
		if strings.HasPrefix(d.ID, c.opts.prefix) && c.canSee(d.Job.Namespace) {
			all = append(all, d)
		}
	}
	slices.SortFunc(all, func(a, b *state.Deployment) int { return cmp.Compare(a.ID, b.ID) })
	return page(c, slices.Values(all), func(d *state.Deployment) string { return d.ID },
		func(d *state.Deployment) api.DeploymentView { return deploymentView(snap, d) })
}

func (c *call) deployment(snap *state.Snapshot) (*state.Deployment, error) {
	for d := range deployments(snap, api.AllNamespaces) {
		if d.ID == c.id() && (d.Job.Namespace == c.opts.namespace || !c.query.Has("namespace")) {
			return d, nil
		}
	}
	return nil, errDeploymentNotFound(c.id())
}

func errDeploymentNotFound(id string) *api.Error {
	return api.NewError(api.CodeNotFound, "list them with `drover deployment list` or GET /v1/deployments",
		"deployment %s not found", id)
}

func readDeployment(c *call, snap *state.Snapshot) (*api.DeploymentView, error) {
	d, err := c.deployment(snap)
	if err != nil {
		return nil, err
	}
	v := deploymentView(snap, d)
	return &v, nil
}

func listDeploymentAllocs(c *call, snap *state.Snapshot) ([]api.AllocListItem, error) {
	d, err := c.deployment(snap)
	if err != nil {
		return nil, err
	}
	rows := filtered(byAllocID(snap.AllocsByJob(d.Job.Namespace, d.Job.ID)),
		func(a *state.Alloc) bool { return a.JobVersion == d.Job.Version && c.hasPrefix(a) })
	return page(c, rows, allocKeyOf, c.allocItem(snap))
}

func listJobDeployments(c *call, snap *state.Snapshot) ([]api.DeploymentView, error) {
	j, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	out := []api.DeploymentView{}
	for d := range snap.Deployments(j) {
		out = append(out, deploymentView(snap, d))
	}
	return out, nil
}

func readJobDeployment(c *call, snap *state.Snapshot) (*api.DeploymentView, error) {
	all, err := listJobDeployments(c, snap)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, api.NewError(api.CodeNotFound, "", "job %s has no deployment: it does not use rolling updates, "+
			"or was registered before deployments were supported", c.id())
	}
	return &all[0], nil
}

func readJobVerdict(c *call, snap *state.Snapshot) (*state.Verdict, error) {
	p := parser{values: c.query}
	q := verdict.Query{Goal: verdict.Goal(p.oneOf("goal", verdict.Goals()...)), FailFast: p.flag("fail_fast")}
	if p.err != nil {
		return nil, p.err
	}

	j, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	now := c.clusterNow(snap)
	v := verdict.Of(snap, j, now, c.s.b.Decider.Explain, q)

	// Only the scheduler knows whether the nodes of the retained allocations still suit the job.
	retains := v.Code == state.VerdictSucceeded && v.Total.Retained > 0 && q.Goal.FollowsChange()
	if retains && c.s.b.Decider.Plan(snap, specOf(j), now).Changes() {
		v.Code = state.VerdictInProgress
	}
	return &v, nil
}

// updateDeployment proposes a user's command for the deployment in the path. bodyID is the optional ID in the request
// body.
func (c *call) updateDeployment(bodyID string, cmd state.SteerRollout) (*api.WriteResponse, error) {
	if bodyID != "" && bodyID != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "deployment %q in the path does not match %q in the request body",
			c.id(), bodyID)
	}
	d, err := c.deployment(c.s.b.State.Snapshot())
	if err != nil {
		return nil, err
	}
	cmd.RequestID, cmd.Time = c.requestID, c.s.b.Now()
	cmd.Namespace = d.Job.Namespace
	cmd.JobID = d.Job.ID
	cmd.JobVersion = d.Job.Version
	return c.commit(cmd)
}

func promoteDeployment(c *call, req *api.PromoteRequest) (*api.WriteResponse, error) {
	if !req.All && len(req.Groups) == 0 {
		return nil, api.NewError(api.CodeInvalid, `send {"All": true} or {"Groups": ["name"]}`,
			"the request does not specify a task group to promote")
	}
	return c.updateDeployment(req.DeploymentID, state.SteerRollout{Do: state.RolloutPromote, Groups: req.Groups})
}

func pauseDeployment(c *call, req *api.PauseRequest) (*api.WriteResponse, error) {
	action := state.RolloutResume
	if req.Pause {
		action = state.RolloutPause
	}
	return c.updateDeployment(req.DeploymentID, state.SteerRollout{Do: action})
}

func failDeployment(c *call) (*api.WriteResponse, error) {
	const maxReasonBytes = 1000

	reason := state.PlainText(strings.Join(strings.Fields(c.query.Get("reason")), " "), maxReasonBytes)
	return c.updateDeployment("", state.SteerRollout{Do: state.RolloutFail, Reason: reason})
}

func setAllocHealth(c *call, req *api.AllocHealthRequest) (*api.WriteResponse, error) {
	return c.updateDeployment(req.DeploymentID, state.SteerRollout{
		Do: state.RolloutHealth, Healthy: req.HealthyAllocationIDs, Unhealthy: req.UnhealthyAllocationIDs,
	})
}
