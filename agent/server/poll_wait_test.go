package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
)

// TestLimiter: a few nodes are told at once, many one after the other, and after a pause a few at once again.
func TestLimiter(t *testing.T) {
	var l limiter
	now := time.Unix(1000, 0)
	for range 2 {
		for i := range 3 * newsBurst {
			if got, want := l.turn(now), max(0, time.Duration(i-newsBurst)*newsEvery); got != want {
				t.Fatalf("node %d waits %s, want %s", i, got, want)
			}
		}
		now = now.Add(time.Minute)
	}
}

// TestLater: while other nodes fill the window, what is to start is left for a later poll, and what is to stop is not.
func TestLater(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.register(nodeA, 1)
		s := &Server{store: w.store, window: newWindow()}
		poll := func(what string, since uint64, want bool) {
			t.Helper()
			req := &api.PollRequest{NodeID: nodeA, Index: since, Since: since}
			if later, err := s.awaitNews(t.Context(), req, windowPatience/4); err != nil || later != want {
				t.Errorf("%s: later is %t, want %t; %v", what, later, want, err)
			}
		}
		for i := range windowSize {
			s.window.enter(t.Context(), nil, fmt.Sprint("node", i), 0)
		}
		registered := w.index
		ids := w.place("web", nodeA, 1)
		poll("a start", registered, true)
		w.stop(ids[0])
		poll("a stop", registered, false)
		s.window.leave("node0")
		stopped := w.index
		w.place("db", nodeA, 1)
		poll("a start, with room in the window", stopped, false)
	})
}
