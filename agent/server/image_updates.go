package server

import (
	"context"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// UseImageWatcher sets the function with which the leader checks for newer images.
func (s *Server) UseImageWatcher(watch images.Watcher) { s.imageWatcher.Store(&watch) }

// watchImages checks for newer images until ctx is canceled. lastEntry is as for images.NewCheckSchedule.
func (t *term) watchImages(ctx context.Context, lastEntry int64) error {
	schedule := images.NewCheckSchedule(lastEntry, t.date().UnixNano())
	for pause.Aligned(ctx, images.CheckTick) == nil {
		if t.awaitTags(ctx) {
			schedule = images.NewCheckSchedule(0, t.date().UnixNano())
			continue
		}

		if watch := t.s.imageWatcher.Load(); watch != nil {
			err := panics.FromContext(ctx).Do(panics.API, func() error { return (*watch)(ctx, schedule) })
			t.observe(ctx, "check for newer images", err)
		}
	}
	return ctx.Err()
}

// awaitTags reports whether there was nothing to check. It has then waited for a change that may have ended that.
func (t *term) awaitTags(ctx context.Context) (wasIdle bool) {
	changes := t.s.store.Watch(state.KeyJobs(), state.KeyImages(), state.KeyMeta())
	defer changes.Stop()
	if !images.NothingToCheck(t.s.store.Snapshot()) {
		return false
	}

	select {
	case <-changes.C():
	case <-ctx.Done():
	}
	return true
}

// UseImageRefresher sets the function that the leader calls before a run of a job that asks for the newest builds.
func (s *Server) UseImageRefresher(refresh imageshare.Refresher) { s.refresher.Store(&refresh) }
