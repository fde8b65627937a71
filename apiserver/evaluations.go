package apiserver

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/evaluation"
	"github.com/drover-io/drover/state"
)

func evaluationHandlers() handlers {
	return handlers{
		"evaluation.list":        read(listEvaluations, watchJobs),
		"evaluation.read":        read(readEvaluation, watchAllJobs),
		"evaluation.allocations": read(listEvaluationAllocs, watchAllJobs),
		"job.evaluations":        read(listJobEvaluations, watchJob),
	}
}

// watchAllJobs watches every namespace, because deployments and evaluations are found by their ID alone.
func watchAllJobs(c *call) watchFor {
	watch := watchJobs(c)
	watch.changed = func(snap *state.Snapshot, since uint64) bool {
		return anyJobChanged(snap, since, api.AllNamespaces)
	}
	return watch
}

func (c *call) evaluationView(snap *state.Snapshot, change *evaluation.Change) api.Evaluation {
	return change.Evaluate(snap, func() *state.Explanation {
		return c.s.b.Decider.Explain(snap, change.Job.Namespace, change.Job.ID, c.clusterNow(snap))
	})
}

func (c *call) evaluationsOf(snap *state.Snapshot, jobs iter.Seq[*state.Job]) ([]api.Evaluation, error) {
	var all []*evaluation.Change
	for j := range jobs {
		for _, change := range evaluation.Changes(snap, j) {
			if strings.HasPrefix(change.ID, c.opts.prefix) {
				all = append(all, change)
			}
		}
	}
	slices.SortFunc(all, func(a, b *evaluation.Change) int { return cmp.Compare(a.ID, b.ID) })
	return page(c, slices.Values(all), func(change *evaluation.Change) string { return change.ID },
		func(change *evaluation.Change) api.Evaluation { return c.evaluationView(snap, change) })
}

// readableJobs yields the jobs in a namespace ("*" for all) that the caller can see.
func (c *call) readableJobs(snap *state.Snapshot, namespace string) iter.Seq[*state.Job] {
	return filtered(snap.JobsByPrefix(namespace, ""), func(j *state.Job) bool { return c.canSee(j.Namespace) })
}

func listEvaluations(c *call, snap *state.Snapshot) ([]api.Evaluation, error) {
	// Nomad's command line resolves a whole ID through this list. Not every change is listed otherwise.
	if change := evaluation.Find(snap, c.readableJobs(snap, c.opts.namespace), c.opts.prefix); change != nil {
		return []api.Evaluation{c.evaluationView(snap, change)}, nil
	}
	return c.evaluationsOf(snap, c.readableJobs(snap, c.opts.namespace))
}

func listJobEvaluations(c *call, snap *state.Snapshot) ([]api.Evaluation, error) {
	j, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	return c.evaluationsOf(snap, slices.Values([]*state.Job{j}))
}

// change returns the change that the evaluation in the path stands for.
func (c *call) change(snap *state.Snapshot) (*evaluation.Change, error) {
	change := evaluation.Find(snap, c.readableJobs(snap, api.AllNamespaces), c.id())
	if change == nil {
		return nil, api.NewError(api.CodeNotFound, "list them with GET /v1/evaluations", "evaluation %s not found",
			c.id())
	}
	return change, nil
}

func readEvaluation(c *call, snap *state.Snapshot) (*api.Evaluation, error) {
	change, err := c.change(snap)
	if err != nil {
		return nil, err
	}
	return new(c.evaluationView(snap, change)), nil
}

func listEvaluationAllocs(c *call, snap *state.Snapshot) ([]api.AllocListItem, error) {
	change, err := c.change(snap)
	if err != nil {
		return nil, err
	}
	return page(c, filtered(byAllocID(change.Allocs(snap)), c.hasPrefix), allocKeyOf, c.allocItem(snap))
}
