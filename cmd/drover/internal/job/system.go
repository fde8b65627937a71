package job

import (
	"context"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// readEvery asks on which nodes a job is to run that runs on every node: only the scheduler knows.
func (f *follower) readEvery(ctx context.Context, job *state.Job) (*state.Explanation, error) {
	if !state.OnEveryNode(job.Type) || job.Stop {
		return nil, nil
	}
	e, _, err := f.c.ExplainJob(ctx, f.id, api.QueryOptions{Namespace: f.namespace})
	return e, err
}

// wanted is how many allocations a group is to have.
func (p observation) wanted(g *state.TaskGroup) int {
	if p.every == nil {
		return g.Count
	}
	for i := range p.every.Groups {
		if e := &p.every.Groups[i]; e.TaskGroup == g.Name {
			return e.Wanted
		}
	}
	return 0
}

// left reports whether an allocation stays on a node that gets no new one.
func (p observation) left(x api.AllocListItem) bool {
	return p.every != nil && slices.ContainsFunc(p.every.Groups, func(e state.GroupExplanation) bool {
		return e.TaskGroup == x.TaskGroup && slices.Contains(e.Left, x.ID)
	})
}
