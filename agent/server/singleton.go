package server

import (
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/nodes/liveness"
	"github.com/drover-io/drover/state"
)

// RenewSingletons renews the leases of a node's singletons.
func (s *Server) RenewSingletons(ctx context.Context, req *api.SingletonRequest) (*api.SingletonResponse, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if err := s.checkCluster(req.ClusterID, "node "+req.NodeID); err != nil {
		return nil, err
	}
	// Raft may confirm the first call with heartbeats that were sent before the request arrived.
	for range 2 {
		if err := s.VerifyLeader(ctx); err != nil {
			return nil, err
		}
	}
	if s.term.Load() != t {
		return nil, api.ErrNotLeader
	}
	snap := s.store.Snapshot()
	granted, extendOnly := t.fencing.Renew(snap, req.NodeID, req.AllocIDs, time.Now())
	return &api.SingletonResponse{
		Granted: granted, Generation: snap.Generation(), ExtendOnly: extendOnly || t.upgrades.DelaysSingletons(snap),
		Extension: liveness.LeaseExtension(snap, req.NodeID, t.clock.Now()),
	}, nil
}

// fenceSingletons fences the allocations whose leases have expired, until ctx is canceled.
func (t *term) fenceSingletons(ctx context.Context) error {
	for wait := liveness.FencingInterval; pause.Aligned(ctx, wait) == nil; {
		var expired []string
		if expired, wait = t.fencing.Expire(t.s.store.Snapshot(), time.Now()); len(expired) == 0 {
			continue
		}
		fence := state.FenceAllocs{Term: t.number, AllocIDs: expired, Time: t.clock.Now()}
		if _, _, err := t.s.commit(ctx, fence); err != nil {
			return fmt.Errorf("fence singletons: %w", err)
		}
		t.log.Warn("fenced singletons whose leases expired", "count", len(expired), "first", expired[0])
	}
	return ctx.Err()
}
