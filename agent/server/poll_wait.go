package server

import (
	"context"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	// newsEvery is how often a server tells another node what is new for it, and newsBurst how many it tells at once
	// after a pause. After a plan for thousands of nodes it would otherwise answer them all together, and hear neither
	// the leader nor its followers.
	newsEvery = 2 * time.Millisecond
	newsBurst = 250
)

// limiter spreads in time what a server tells its nodes. Whoever waits is told of more at once, so that there are
// fewer answers to make; the window only bounds how many are under way. The zero value is ready.
type limiter struct {
	mu   sync.Mutex
	next time.Time // the first turn that nobody has
}

// turn takes the next turn and returns how long it is until then.
func (l *limiter) turn(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if earliest := now.Add(-newsBurst * newsEvery); l.next.Before(earliest) {
		l.next = earliest
	}
	at := l.next
	l.next = at.Add(newsEvery)
	return max(0, at.Sub(now))
}

// awaitNews waits until there is something to tell the node and it is its turn, at most for as long as it said. While
// this server is behind what the node has seen, it has nothing to tell. With later, its turn did not come.
func (s *Server) awaitNews(ctx context.Context, req *api.PollRequest, wait time.Duration) (later bool, err error) {
	until := time.Now().Add(wait)
	for {
		w := s.store.Watch(state.KeyNode(req.NodeID), state.KeyNodeOrders(req.NodeID), state.KeyKeyring())
		snap := s.store.Snapshot()
		if snap.Index() < req.Index && snap.Generation() == req.RestoreGeneration {
			w.Stop()
			w = s.store.Watch(state.KeyIndex())
			snap = s.store.Snapshot()
		}
		some, urgent := news(snap, req)
		if some {
			w.Stop()
			if urgent {
				return false, nil
			}
			return s.awaitTurn(ctx, req, until)
		}
		changed, err := waitFor(ctx, req.Closing, w.C(), time.Until(until))
		w.Stop()
		if !changed {
			return false, err
		}
	}
}

// awaitTurn waits until the node may be told its news. What is to stop is never left for a later poll.
func (s *Server) awaitTurn(ctx context.Context, req *api.PollRequest, until time.Time) (later bool, err error) {
	now := time.Now()
	if _, err := waitFor(ctx, req.Closing, nil, min(s.limiter.turn(now), until.Sub(now))); err != nil {
		return false, err
	}
	if s.window.enter(ctx, req.Closing, req.NodeID, time.Until(until)) {
		return false, nil
	}
	return s.store.Snapshot().OrdersOf(req.NodeID).Stopped <= req.Since, ctx.Err()
}

// waitFor waits for a change. It is false when the time is over, this server closes or the context ends before.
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

// news reports whether a snapshot has anything to tell a node, of itself or of its allocations; what concerns the node
// itself is urgent. It costs the same however many allocations there are.
func news(snap *state.Snapshot, req *api.PollRequest) (some, urgent bool) {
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
	return snap.OrdersOf(req.NodeID).At > req.Since, false
}
