package server

import (
	"context"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	// responseInterval is the average time between poll responses that carry changes, and responseBurst is how many may
	// be sent together after an idle period. Without this limit, a plan for thousands of nodes would make the server
	// respond to all of them at once and miss Raft heartbeats.
	responseInterval = 2 * time.Millisecond
	responseBurst    = 250
)

// limiter limits the rate of poll responses. A node that waits receives more changes per response, which reduces the
// number of responses; window only limits how many are in flight. The zero value is ready to use.
type limiter struct {
	mu   sync.Mutex
	next time.Time // the first free slot
}

// reserve takes the next slot and returns the time until it.
func (l *limiter) reserve(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if earliest := now.Add(-responseBurst * responseInterval); l.next.Before(earliest) {
		l.next = earliest
	}
	at := l.next
	l.next = at.Add(responseInterval)
	return max(0, at.Sub(now))
}

// awaitChanges waits up to wait until there are changes for a node and the rate limit allows a response. There are no
// changes while this server is behind the node's index. deferred is true if the changes must be left for the next poll.
func (s *Server) awaitChanges(ctx context.Context, req *api.PollRequest,
	wait time.Duration) (deferred bool, err error) {
	until := time.Now().Add(wait)
	for {
		w := s.store.Watch(state.KeyNode(req.NodeID), state.KeyNodeOrders(req.NodeID), state.KeyKeyring())
		snap := s.store.Snapshot()
		if snap.Index() < req.Index && snap.Generation() == req.RestoreGeneration {
			w.Stop()
			w = s.store.Watch(state.KeyIndex())
			snap = s.store.Snapshot()
		}
		pending, urgent := hasChanges(snap, req)
		if pending {
			w.Stop()
			if urgent {
				return false, nil
			}
			return s.awaitSlot(ctx, req, until)
		}
		changed, err := waitFor(ctx, req.Closing, w.C(), time.Until(until))
		w.Stop()
		if !changed {
			return false, err
		}
	}
}

// awaitSlot waits for the rate limiter and the window. Orders to stop an allocation are never deferred.
func (s *Server) awaitSlot(ctx context.Context, req *api.PollRequest, until time.Time) (deferred bool, err error) {
	now := time.Now()
	if _, err := waitFor(ctx, req.Closing, nil, min(s.limiter.reserve(now), until.Sub(now))); err != nil {
		return false, err
	}
	if s.window.acquire(ctx, req.Closing, req.NodeID, time.Until(until)) {
		return false, nil
	}
	return s.store.Snapshot().OrdersOf(req.NodeID).Stopped <= req.Since, ctx.Err()
}

// waitFor waits for change. It returns false if d elapses, the server is closing, or ctx is canceled first.
func waitFor(ctx context.Context, closing, change <-chan struct{}, d time.Duration) (changed bool, err error) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-change:
		return true, nil
	case <-t.C:
	case <-closing:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return false, err
}

// hasChanges reports whether a snapshot has changes for a node. Changes to the node itself are urgent. Its cost does
// not depend on the number of allocations.
func hasChanges(snap *state.Snapshot, req *api.PollRequest) (pending, urgent bool) {
	if snap.Generation() != req.RestoreGeneration {
		return true, true
	}
	if snap.Index() < req.Index {
		return false, false
	}
	if node := snap.Node(req.NodeID); node == nil || node.ModifyIndex > req.Index {
		return true, true
	}
	if ring := snap.Keyring(); ring != nil && ring.ModifyIndex > req.Index ||
		snap.CertificatesIndex() > req.Index {
		return true, false
	}
	return snap.OrdersOf(req.NodeID).At > req.Since || hasNewPreparation(snap, req.NodeID, req.Since), false
}
