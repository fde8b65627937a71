package node

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// reannounce registers local images that are missing from the cluster's state.
func (k *images) reannounce(ctx context.Context, held []state.Image, digests []string) error {
	k.mu.Lock()
	imports := k.imports
	k.mu.Unlock()
	if imports > 0 && len(digests) > 0 {
		return pause.For(ctx, retryMin)
	}
	for i := range held {
		if !slices.Contains(digests, held[i].Digest) {
			continue
		}
		if _, err := k.announceImage(ctx, &held[i], true, api.NewRequestID()); err != nil {
			k.markDone(held[i].Digest, failureCooldown)
			k.log.Warn("cannot register an image that is missing from the cluster's state", "digest", held[i].Digest,
				"error", err)
		}
	}
	return nil
}

// announce asks the leader to register an image that this node holds.
func (k *images) announceImage(
	ctx context.Context, img *state.Image, restored bool, requestID string,
) (index uint64, err error) {
	req := &api.ImageAnnounceRequest{NodeID: k.cfg.NodeID, ClusterID: k.agent.ClusterID(), RequestID: requestID,
		Image: img, Restored: restored}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	err = k.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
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
func (k *images) report(ctx context.Context) error {
	held, err := k.store.HeldImages(ctx)
	if err != nil {
		return err
	}
	req := &api.ImageHoldRequest{NodeID: k.cfg.NodeID, ClusterID: k.agent.ClusterID(), Boot: k.agent.Boot()}
	for i := range held {
		req.Digests = append(req.Digests, held[i].Digest)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return k.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		resp, err := peer.HoldImages(ctx, req)
		if err == nil {
			k.observeIndex(resp.Index)
		}
		return err
	})
}
