package soak

import (
	"context"
	"errors"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// forceCollection runs `system gc`, and checks that the periodic job keeps a finished run.
func (m *model) forceCollection(ctx context.Context) error {
	report := m.job("report")
	had, err := m.hasFinishedRun(ctx, report)
	if err != nil {
		return err
	}

	err = m.call(ctx, func(ctx context.Context, c *api.Client) error { return errOf(c.CollectGarbage(ctx)) })
	if err != nil || !had || report.stopped {
		return err
	}

	has, err := m.hasFinishedRun(ctx, report)
	if err == nil && !has {
		return errors.New("I1: system gc has deleted the newest finished run of report")
	}
	return err
}

// hasFinishedRun ignores stopped runs, and those of a purged job with the same name.
func (m *model) hasFinishedRun(ctx context.Context, j *job) (found bool, err error) {
	err = m.call(ctx, func(ctx context.Context, c *api.Client) error {
		jobs, _, err := api.All(ctx, c.Jobs, j.query())
		parent := slices.IndexFunc(jobs, func(listed api.JobListItem) bool { return listed.ID == j.id })
		found = parent >= 0 && slices.ContainsFunc(jobs, func(run api.JobListItem) bool {
			finished := run.Status == state.JobStatusDead && !run.Stop
			return finished && run.ParentID == j.id && run.CreateIndex > jobs[parent].CreateIndex
		})
		return err
	})
	return found, err
}
