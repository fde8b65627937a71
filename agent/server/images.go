package server

import (
	"context"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/images/imageleader"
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
	_, index, err := s.commit(ctx, state.UpsertImage{RequestID: req.RequestID, Image: &img, Restored: req.Restored,
		Time: t.clock.Now()})
	if err != nil {
		return nil, err
	}
	return &api.WriteResponse{Index: index, RequestID: req.RequestID}, nil
}
