package garbage

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/status/order"
	"github.com/drover-io/drover/volumes/locality"
)

// MaxKeptFailures limits the failed batch jobs of a namespace that outlast their retention period. A pipeline may give
// each of its jobs a new name.
const MaxKeptFailures = 100

// awaitsStart reports whether a job is stopped, and is kept so that a user can start it again.
func awaitsStart(j *state.Job) bool {
	return j.Stop && !j.Purge && (!state.RunsToEnd(j.Type) || j.StartsRuns())
}

// withoutAwaited omits the jobs that a stopped job depends on. Snapshot.Dispensable does not if they are stopped too.
func (c *collector) withoutAwaited(jobs []state.JobKey) []state.JobKey {
	if len(jobs) == 0 {
		return jobs
	}

	awaited := map[state.JobKey]bool{}
	var visit func(*state.Job)
	visit = func(j *state.Job) {
		for i := range j.TaskGroups {
			for _, d := range j.Dependencies(&j.TaskGroups[i]) {
				if on := c.snap.Job(j.Namespace, d.On(j)); on != nil && !awaited[order.KeyOf(on)] {
					awaited[order.KeyOf(on)] = true
					visit(on)
				}
			}
		}
	}
	for j := range c.snap.Jobs() {
		if awaitsStart(j) {
			visit(j)
		}
	}

	return slices.DeleteFunc(jobs, func(k state.JobKey) bool { return awaited[k] })
}

// isOutcome reports whether a finished job is a result that nothing has superseded.
func (c *collector) isOutcome(j *state.Job) bool {
	if !status.IsRun(j) {
		return !c.forced && c.isUnresolvedFailure(j) && c.keptFailures()[j]
	}

	parent := c.snap.Job(j.Namespace, j.ParentID)
	if parent == nil || !parent.StartsRuns() {
		return false
	}

	if c.outcomeRuns == nil {
		c.outcomeRuns = map[*state.Job]*state.Job{}
	}
	if _, known := c.outcomeRuns[parent]; !known {
		c.outcomeRuns[parent] = c.outcomeRun(parent)
	}
	return c.outcomeRuns[parent] == j
}

// outcomeRun returns the run that a job keeps regardless of its age, or nil.
func (c *collector) outcomeRun(parent *state.Job) *state.Job {
	runs := status.RunsOf(c.snap, parent)
	switch last := runs.LastFinished; {
	case last == nil:
	case parent.Periodic != nil:
		if c.forced && !c.affectsHealth(parent, last) {
			return nil
		}
	case runs.Finished > 1: // an earlier failure would become the outcome again
	case last.DispatchIdempotencyToken != "" && c.forced:
		return nil // releases the token
	case !c.hasFailed(last):
		return nil
	}
	return runs.LastFinished
}

// affectsHealth reports whether deleting the last finished run of a periodic job could hide or raise a problem.
func (c *collector) affectsHealth(parent, last *state.Job) bool {
	for run := range c.snap.RunsOf(parent.Namespace, parent.ID) {
		if run.CreateIndex < last.CreateIndex { // it would no longer be superseded
			return true
		}
	}
	return c.hasFailed(last) || status.Interruption(c.snap, last) != "" ||
		status.ExcusesSkippedRuns(c.snap, parent, last)
}

func (c *collector) hasFailed(j *state.Job) bool {
	return status.OfJob(c.snap, j).Code == state.JobHasFailed
}

// isUnresolvedFailure reports whether a batch job has failed, and no user has said when to delete it.
func (c *collector) isUnresolvedFailure(j *state.Job) bool {
	return j.Type == state.JobTypeBatch && j.KeepFor == 0 && !j.StartsRuns() && !status.IsRun(j) && c.hasFailed(j)
}

// keptFailures returns the newest unresolved failures of each namespace.
func (c *collector) keptFailures() map[*state.Job]bool {
	if c.failures != nil {
		return c.failures
	}

	byNamespace := map[string][]*state.Job{}
	for j := range c.snap.Jobs() {
		if c.isUnresolvedFailure(j) {
			byNamespace[j.Namespace] = append(byNamespace[j.Namespace], j)
		}
	}

	c.failures = map[*state.Job]bool{}
	for _, jobs := range byNamespace {
		slices.SortStableFunc(jobs, func(a, b *state.Job) int { return cmp.Compare(b.SubmitTime, a.SubmitTime) })
		for _, j := range jobs[:min(len(jobs), MaxKeptFailures)] {
			c.failures[j] = true
		}
	}
	return c.failures
}

// withDisk returns the allocations of a job whose directories hold sticky disk data or image volumes.
func (c *collector) withDisk(j *state.Job) map[*state.Alloc]bool {
	out := map[*state.Alloc]bool{}
	for i := range j.TaskGroups {
		for _, a := range locality.DiskHolders(c.snap, j, &j.TaskGroups[i]) {
			out[a] = true
		}
		for _, a := range locality.ImageVolumeHolders(c.snap, j, &j.TaskGroups[i]) {
			out[a] = true
		}
	}
	return out
}

// abandonedOnFullNode reports whether a failed allocation has filled its node with a sticky disk that nothing will
// inherit, because a replacement has started elsewhere. If such disks were retained, one job could fill every node.
func (c *collector) abandonedOnFullNode(j *state.Job, a *state.Alloc) bool {
	n, g := c.snap.Node(a.NodeID), j.Group(a.TaskGroup)
	if n == nil || g == nil || n.Resources.DiskMB > 0 || a.ClientStatus != state.ClientFailed || j.KeepFor > 0 {
		return false
	}
	holder := locality.DiskHolders(c.snap, j, g)[a.Index]
	if holder == nil || holder.NodeID == n.ID || !order.Newer(holder, a) {
		return false
	}
	if mayHaveBeenDown := n.StatusUpdatedAt > holder.CreateTime; mayHaveBeenDown && g.EphemeralDisk.Migrate {
		return false // the replacement then started without the data
	}

	inSameSlot := func(u condition.DiskUser) bool { // the data may have passed to a successor since it was measured
		user := c.snap.Alloc(u.AllocID)
		return user != nil && order.JobOf(user) == order.JobOf(a) && user.Name == a.Name
	}
	return slices.ContainsFunc(n.Conditions, func(low state.Condition) bool {
		largestFirst := condition.DiskUsers(low)
		return len(largestFirst) > 0 && inSameSlot(largestFirst[0])
	})
}
