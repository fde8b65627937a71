package imagenode

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// reannounce registers local images that are missing from the cluster's state.
func (m *Manager) reannounce(ctx context.Context, held []state.Image, digests []string) error {
	m.mu.Lock()
	imports := m.imports
	m.mu.Unlock()
	if imports > 0 && len(digests) > 0 {
		return pause.For(ctx, retryMin)
	}
	for i := range held {
		if !slices.Contains(digests, held[i].Digest) {
			continue
		}
		if _, err := m.announce(ctx, &held[i], true, api.NewRequestID()); err != nil {
			m.markDone(held[i].Digest, failureCooldown)
			// No condition: a task that needs the image fails with the reason.
			m.log.Warn("cannot register an image that is missing from the cluster's state", "digest", held[i].Digest,
				"error", err)
		}
	}
	return nil
}

// announce asks the leader to register an image that this node holds.
func (m *Manager) announce(
	ctx context.Context, img *state.Image, restored bool, requestID string,
) (index uint64, err error) {
	req := &api.ImageAnnounceRequest{NodeID: m.cfg.NodeID, ClusterID: m.cfg.ClusterID(), RequestID: requestID,
		Image: img, Restored: restored}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	err = m.cfg.Peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		resp, err := peer.AnnounceImage(ctx, req)
		if err == nil {
			index = resp.Index
		}
		return err
	})
	return index, err
}

// report sends the servers the list of local images. It lists them again instead of reusing the list from the poll,
// because an image imported in between would be considered lost and get one replica too many.
func (m *Manager) report(ctx context.Context) error {
	held, err := m.store.HeldImages(ctx)
	if err != nil {
		return err
	}
	req := &api.ImageHoldRequest{NodeID: m.cfg.NodeID, ClusterID: m.cfg.ClusterID(), Boot: m.cfg.Boot()}
	for i := range held {
		req.Digests = append(req.Digests, held[i].Digest)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return m.cfg.Peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		resp, err := peer.HoldImages(ctx, req)
		if err == nil {
			m.observeIndex(resp.Index)
		}
		return err
	})
}
