package server

import (
	"context"

	"github.com/drover-io/drover/internal/imageupdate"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
)

// UseImageWatcher sets the function with which the leader checks for newer images.
func (s *Server) UseImageWatcher(watch imageupdate.Watcher) { s.imageWatcher.Store(&watch) }

// watchImages checks for newer images until ctx is canceled. lastEntry is as for imageupdate.NewSchedule.
func (t *term) watchImages(ctx context.Context, lastEntry int64) error {
	schedule := imageupdate.NewSchedule(lastEntry, t.date().UnixNano())
	for pause.Aligned(ctx, imageupdate.Tick) == nil {
		if watch := t.s.imageWatcher.Load(); watch != nil {
			err := panics.FromContext(ctx).Do(panics.API, func() error { return (*watch)(ctx, schedule) })
			t.observe(ctx, "check for newer images", err)
		}
	}
	return ctx.Err()
}
