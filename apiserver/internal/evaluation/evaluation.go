package evaluation

import (
	"iter"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Statuses of an evaluation.
const (
	Pending  = "pending"
	Complete = "complete"
	Failed   = "failed"
	Blocked  = "blocked"
)

// Change is a change to a job.
type Change struct {
	ID      string
	Job     *state.Job // the job's current row; nil if the job was purged
	trigger Trigger
	index   uint64
}

func newChange(j *state.Job, trigger Trigger, index uint64) *Change {
	return &Change{ID: ID(j.Namespace, j.ID, trigger, index), Job: j, trigger: trigger, index: index}
}

// Changes returns the changes that a job still shows: the registration of each stored version, and the last stop or
// start. Periodic and parameterized jobs have none, because only their children are scheduled.
func Changes(snap *state.Snapshot, j *state.Job) []*Change {
	if j.StartsRuns() {
		return nil
	}
	out := []*Change{newChange(j, Register, j.JobModifyIndex)}
	if j.Stop {
		out[0] = newChange(j, Deregister, j.JobModifyIndex)
	} else if j.Blocked != nil {
		out = append(out, newChange(j, Queued, j.JobModifyIndex))
	}
	for _, v := range snap.JobVersions(j.Namespace, j.ID) {
		if v.CreateIndex == j.CreateIndex && v.JobModifyIndex != j.JobModifyIndex {
			out = append(out, newChange(j, Register, v.JobModifyIndex))
		}
	}
	return out
}

// Find returns the change to one of jobs that has the given ID, or nil. A deregistration is found without its job,
// because it may have purged the job.
func Find(snap *state.Snapshot, jobs iter.Seq[*state.Job], text string) *Change {
	id, ok := parseID(text)
	if !ok || id.index() > snap.Index() {
		return nil
	}
	for j := range jobs {
		if j.CreateIndex <= id.index() && newID(j.Namespace, j.ID, id.trigger(), id.index()) == id {
			return newChange(j, id.trigger(), id.index())
		}
	}
	if id.trigger() == Deregister {
		return &Change{ID: text, trigger: Deregister, index: id.index()}
	}
	return nil
}

// version returns the job version that was current right after the change, or nil if it is no longer stored.
func (c *Change) version(snap *state.Snapshot) *state.Job {
	if c.Job == nil {
		return nil
	}
	for _, v := range snap.JobVersions(c.Job.Namespace, c.Job.ID) {
		if v.CreateIndex == c.Job.CreateIndex && v.JobModifyIndex <= c.index {
			return v
		}
	}
	return nil
}

// Allocs yields the allocations of the change's version that were placed after the change.
func (c *Change) Allocs(snap *state.Snapshot) iter.Seq[*state.Alloc] {
	return func(yield func(*state.Alloc) bool) {
		v := c.version(snap)
		if v == nil || c.trigger == Deregister || c.trigger == Queued {
			return
		}
		for a := range snap.AllocsByJob(v.Namespace, v.ID) {
			if a.JobVersion == v.Version && a.CreateIndex > c.index && !yield(a) {
				return
			}
		}
	}
}

// Evaluate returns the outcome of the change. explain dry-runs the scheduler for the job, and is called only if the job
// may lack allocations.
func (c *Change) Evaluate(snap *state.Snapshot, explain func() *state.Explanation) api.Evaluation {
	e := api.Evaluation{ID: c.ID, TriggeredBy: c.trigger.String(), Status: Complete, JobModifyIndex: c.index,
		CreateIndex: c.index, ModifyIndex: c.index}
	j := c.Job
	if j == nil {
		return e
	}
	e.Namespace, e.JobID = j.Namespace, j.ID
	e.Type, e.Priority = j.Type, j.Priority
	v := c.version(snap)
	if v == nil {
		return e
	}
	e.CreateTime = snap.Date(v.SubmitTime)
	e.ModifyTime = e.CreateTime
	if c.trigger == Deregister {
		return e
	}
	latest := c.index >= j.JobModifyIndex && !j.Stop && !j.StartsRuns()
	if latest {
		c.checkPlacement(snap, &e, explain)
	}
	if c.trigger == Queued {
		if len(e.Unplaced) > 0 {
			e.Status, e.StatusDescription = Blocked, j.Blocked.Reason
		}
		e.BlockedEval, e.PreviousEval = "", ID(j.Namespace, j.ID, Register, c.index)
		return e
	}
	for d := range snap.Deployments(j) {
		if d.Job.Version == v.Version {
			c.checkDeployment(snap, &e, d, latest)
		}
	}
	return e
}

// checkPlacement records the groups that cannot be placed, or that the scheduler has yet to place the allocations.
func (c *Change) checkPlacement(snap *state.Snapshot, e *api.Evaluation, explain func() *state.Explanation) {
	j, placed := c.Job, false
	for range c.Allocs(snap) {
		placed = true
		break
	}
	if j.Blocked == nil && (placed || c.trigger == Queued) {
		return
	}
	explanation := explain()
	if explanation == nil {
		return
	}
	finished := map[string]int{}
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TerminalClient() && !a.TerminalDesired() {
			finished[a.TaskGroup]++
		}
	}
	for _, g := range explanation.Groups {
		accounted := g.Placed + g.Unplaced + g.Delayed + g.GivenUp + g.Awaiting + finished[g.TaskGroup]
		if g.Unplaced > 0 {
			e.Unplaced = append(e.Unplaced, g)
			e.BlockedEval = ID(j.Namespace, j.ID, Queued, j.JobModifyIndex)
		} else if !placed && j.Blocked == nil && len(g.Waits) == 0 && accounted < g.Wanted {
			e.Status = Pending
		}
	}
}

// checkDeployment links the evaluation to the deployment of its version.
//
// Scaling a job or starting it again begins no deployment. The one that succeeded before says nothing about the new
// allocations, so the evaluation itself waits until they are healthy.
func (c *Change) checkDeployment(snap *state.Snapshot, e *api.Evaluation, d *state.Deployment, latest bool) {
	r := d.Rollout
	switch {
	case !r.Ended() || r.ModifyIndex > c.index:
		if !r.Fresh || r.Status != state.RolloutRunning {
			e.Status = Complete // the deployment decides when to place allocations
		}
		e.DeploymentID = d.ID
		return
	case c.trigger == AllocStop || c.trigger == Deployment || r.Status != state.RolloutSuccessful && !r.Proven:
		return
	case len(e.Unplaced) > 0:
		e.Status, e.StatusDescription = Failed, "some allocations cannot be placed"
	case latest:
		c.checkHealth(snap, e, d)
	}
	if e.Status == Complete && r.Status == state.RolloutSuccessful {
		e.DeploymentID = d.ID
	}
}

// checkHealth keeps the evaluation pending while its allocations start, and fails it if they leave a group unhealthy.
func (c *Change) checkHealth(snap *state.Snapshot, e *api.Evaluation, d *state.Deployment) {
	failed, starting := map[string]int{}, map[string]bool{}
	for a := range c.Allocs(snap) {
		switch {
		case a.Health == state.HealthUnhealthy || a.ClientStatus == state.ClientFailed:
			failed[a.TaskGroup]++
		case a.IsToRun() && !snap.Healthy(a):
			starting[a.TaskGroup] = true
		}
	}
	unhealthy := map[string]int{}
	for i := range c.Job.TaskGroups {
		g := &c.Job.TaskGroups[i]
		switch {
		case failed[g.Name] == 0 && !starting[g.Name], !g.RollsOut(), g.Update.HealthCheck == state.HealthManual:
		case snap.DeploymentGroup(d, g.Name).Healthy >= snap.Wanted(c.Job, g):
		case failed[g.Name] > 0:
			unhealthy[g.Name] = failed[g.Name]
		default:
			e.Status, e.StatusDescription = Pending, "waiting for the allocations to become healthy"
		}
	}
	if len(unhealthy) > 0 {
		e.Status, e.StatusDescription = Failed, "some allocations did not become healthy"
		e.Unhealthy = unhealthy
	}
}
