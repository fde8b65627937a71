package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
)

// TestLimiter checks that a burst passes immediately, later responses are spaced out, and the burst refills after a
// pause.
func TestLimiter(t *testing.T) {
	var l limiter
	now := time.Unix(1000, 0)
	for range 2 {
		for i := range 3 * responseBurst {
			if got, want := l.reserve(now), max(0, time.Duration(i-responseBurst)*responseInterval); got != want {
				t.Fatalf("node %d waits %s, want %s", i, got, want)
			}
		}
		now = now.Add(time.Minute)
	}
}

// TestDeferredPoll checks that a full window defers new allocations to a later poll, but never stops.
func TestDeferredPoll(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		w := newTestStore(t)
		w.register(nodeA, 1)
		s := &Server{store: w.store, window: newWindow()}
		poll := func(name string, since uint64, want bool) {
			t.Helper()
			req := &api.PollRequest{NodeID: nodeA, Index: since, Since: since}
			if deferred, err := s.awaitChanges(t.Context(), req, windowTimeout/4); err != nil || deferred != want {
				t.Errorf("%s: deferred is %t, want %t; %v", name, deferred, want, err)
			}
		}
		for i := range windowSize {
			s.window.acquire(t.Context(), nil, fmt.Sprint("node", i), 0)
		}
		registered := w.index
		ids := w.place("web", nodeA, 1)
		poll("a start", registered, true)
		w.stop(ids[0])
		poll("a stop", registered, false)
		s.window.release("node0")
		stopped := w.index
		w.place("db", nodeA, 1)
		poll("a start with a free slot", stopped, false)
	})
}
