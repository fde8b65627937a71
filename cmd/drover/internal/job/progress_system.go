package job

import (
	"context"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// readSystemPlan returns the scheduler's explanation of a system or sysbatch job, which is the only source for its
// target nodes. It returns nil for other job types and for stopped jobs.
func (w *jobWatcher) readSystemPlan(ctx context.Context, job *state.Job) (*state.Explanation, error) {
	if !state.OnEveryNode(job.Type) || job.Stop {
		return nil, nil
	}
	e, _, err := w.client.ExplainJob(ctx, w.id, api.QueryOptions{Namespace: w.namespace})
	return e, err
}

// desiredCount returns the number of allocations that a task group should have.
func (o observation) desiredCount(g *state.TaskGroup) int {
	if o.systemPlan == nil {
		return g.Count
	}
	for i := range o.systemPlan.Groups {
		if e := &o.systemPlan.Groups[i]; e.TaskGroup == g.Name {
			return e.Wanted
		}
	}
	return 0
}

// onUntargetedNode reports whether a system job's allocation stays on a node that receives no new allocation.
func (o observation) onUntargetedNode(x api.AllocListItem) bool {
	return o.systemPlan != nil && slices.ContainsFunc(o.systemPlan.Groups, func(e state.GroupExplanation) bool {
		return e.TaskGroup == x.TaskGroup && slices.Contains(e.Left, x.ID)
	})
}
