package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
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
		resp := imageOrders(snap, req)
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

// imageOrders compares a node's images with the recorded and the desired state. An unknown image is never dropped; that
// requires a row that marks it as removed.
func imageOrders(snap *state.Snapshot, req *api.ImagePollRequest) *api.ImagePollResponse {
	resp := &api.ImagePollResponse{ClusterID: snap.ClusterID(), Index: snap.Index()}
	if snap.Node(req.NodeID) == nil {
		return resp // the node must register first
	}
	for _, dgst := range req.Held {
		switch img := snap.Image(dgst); {
		case img == nil:
			if !slices.Contains(req.Busy, dgst) {
				resp.Announce = append(resp.Announce, dgst)
			}
		case img.Removed:
			resp.Drop = append(resp.Drop, dgst)
		}
	}
	for img := range snap.Images() {
		holds := slices.Contains(req.Held, img.Digest)
		switch {
		case holderOutdated(img, req.NodeID, holds):
			resp.Report = true
		case !holds && !img.Removed && !slices.Contains(req.Busy, img.Digest) && mustFetch(snap, img, req.NodeID):
			resp.Fetch = append(resp.Fetch, api.ImageOrder{Image: img, Holders: apiserver.ImageHoldersOf(snap, img)})
		}
	}
	return resp
}

// holderOutdated reports whether an image's list of holders disagrees with a node's report and can be corrected.
func holderOutdated(img *state.Image, nodeID string, holds bool) bool {
	if slices.Contains(img.Holders, nodeID) {
		return !holds
	}
	return holds && !img.Removed && len(img.Holders) < state.MaxImageHolders
}

// mustFetch reports whether a node is chosen to hold a missing replica of an image. Nodes are ranked by a hash of image
// and node, so every server picks the same ones and the choice is stable while they fetch.
func mustFetch(snap *state.Snapshot, img *state.Image, nodeID string) bool {
	live := snap.LiveHolders(img)
	if len(live) == 0 || len(live) >= img.Copies {
		return false // no source, or enough replicas
	}
	var eligible []*state.Node
	for n := range snap.Nodes() {
		if n.Status == state.NodeStatusReady && n.Eligibility == state.NodeEligible && api.KeepsImages(n) &&
			!slices.Contains(img.Holders, n.ID) {
			eligible = append(eligible, n)
		}
	}
	rank := func(n *state.Node) string {
		sum := sha256.Sum256([]byte(img.Digest + n.ID))
		return string(sum[:])
	}
	slices.SortFunc(eligible, func(a, b *state.Node) int { return cmp.Compare(rank(a), rank(b)) })
	chosen := eligible[:min(len(eligible), img.Copies-len(live))]
	return slices.ContainsFunc(chosen, func(n *state.Node) bool { return n.ID == nodeID })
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
