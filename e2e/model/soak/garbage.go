package soak

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// forceCollection runs `system gc`, and checks that no superseded failure of the periodic job is reported again.
func (m *model) forceCollection(ctx context.Context) error {
	report := m.job("report")
	resolved, err := m.finishedRuns(ctx, report, state.StandingComplete)
	if err != nil {
		return err
	}

	err = m.call(ctx, func(ctx context.Context, c *api.Client) error { return errOf(c.CollectGarbage(ctx)) })
	if err != nil || report.stopped {
		return err
	}

	failing, err := m.finishedRuns(ctx, report, state.StandingFailing)
	for _, id := range failing {
		if slices.Contains(resolved, id) {
			return fmt.Errorf("I1: after system gc, the superseded run %s is failing again", id)
		}
	}
	return err
}

// finishedRuns returns the IDs of a job's finished runs that have the given standing.
func (m *model) finishedRuns(ctx context.Context, j *job, standing state.Standing) (ids []string, err error) {
	var jobs []api.JobListItem
	err = m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
		jobs, _, err = api.All(ctx, c.Jobs, j.query())
		return err
	})

	for _, run := range jobs {
		if run.ParentID == j.id && run.Status == state.JobStatusDead && run.Standing == standing {
			ids = append(ids, run.ID)
		}
	}
	return ids, err
}
