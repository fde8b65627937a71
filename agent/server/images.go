package server

import (
	"context"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/images/imageleader"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

var _ apiserver.ImageProtocol = (*Server)(nil)

// ImageOrders returns the image operations that a node should perform. If there are none, it waits up to req.Wait.
func (s *Server) ImageOrders(ctx context.Context, req *api.ImagePollRequest) (*api.ImagePollResponse, error) {
	if err := s.checkCluster(req.ClusterID, "node "+req.NodeID); err != nil {
		return nil, err
	}
	if err := s.checkLeaderContact(); err != nil {
		return nil, err
	}
	timer := time.NewTimer(req.Wait)
	defer timer.Stop()
	for expired := req.Wait == 0; ; {
		w := s.store.Watch(state.KeyImages(), state.KeyNodes())
		snap := s.store.Snapshot()
		if snap.Index() < req.Index {
			w.Stop()
			return nil, api.NewError(api.CodeBehind, "try another server",
				"this server is at index %d, behind the requested index %d",
				snap.Index(), req.Index)
		}
		resp := imageleader.ImportedOrders(snap, req)
		if !snap.MayRestoreImages(req.NodeID, s.Now()) {
			resp.Announce = nil
		}
		if expired || resp.Report || len(resp.Announce) > 0 || len(resp.Drop) > 0 || len(resp.Fetch) > 0 {
			w.Stop()
			return resp, nil
		}
		select {
		case <-w.C():
		case <-timer.C:
			expired = true
		case <-ctx.Done():
			w.Stop()
			return nil, ctx.Err()
		}
		w.Stop()
	}
}

// HoldImages records which images a node has.
func (s *Server) HoldImages(ctx context.Context, req *api.ImageHoldRequest) (*api.WriteResponse, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if err := s.checkCluster(req.ClusterID, "node "+req.NodeID); err != nil {
		return nil, err
	}
	_, index, err := s.commit(ctx, state.HoldImages{NodeID: req.NodeID, Boot: req.Boot, Digests: req.Digests,
		Time: t.clock.Now()})
	if err != nil {
		return nil, err
	}
	return &api.WriteResponse{Index: index}, nil
}

// AnnounceImage records an image that a node has imported.
func (s *Server) AnnounceImage(ctx context.Context, req *api.ImageAnnounceRequest) (*api.WriteResponse, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if err := s.checkCluster(req.ClusterID, "node "+req.NodeID); err != nil {
		return nil, err
	}
	img := *req.Image
	img.Holders = []string{req.NodeID}
	imageleader.AssignOwners(s.store.Snapshot(), &img, req.Restored)
	_, index, err := s.commit(ctx, state.UpsertImage{RequestID: req.RequestID, Image: &img, Restored: req.Restored,
		Time: t.clock.Now()})
	if err != nil {
		return nil, err
	}
	return &api.WriteResponse{Index: index, RequestID: req.RequestID}, nil
}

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
