package server

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/server/internal/overload"
)

func TestOverloadedServerRejectsOnlyLowPriorities(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.place("web", "c1")
		h.agents["s1"].server.gate = overload.NewGate(1, 0, 0)

		for _, c := range []struct {
			method, path string
			status       int
			retryAfter   string
		}{
			{"GET", "/v1/jobs", 429, "1"},
			{"GET", "/v1/event/stream", 429, "1"},
			{"GET", "/v1/events", 429, "1"},
			{"DELETE", "/v1/job/web", 429, "1"},
			{"GET", "/v1/job/web", 200, ""},
			{"GET", "/v1/overview", 200, ""},
			{"GET", "/v1/status/leader", 200, ""},
		} {
			res, body := h.raw("s1:4646", c.method, c.path, nil, nil)
			if got := res.Header.Get("Retry-After"); res.StatusCode != c.status || got != c.retryAfter {
				t.Errorf("%+v: got %s with Retry-After %q: %s", c, res.Status, got, body)
			}
		}
		if h.current().Job("default", "web").Stop {
			t.Error("a rejected write was applied")
		}
	})
}

func TestClientHonorsRetryAfter(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.agents["s1"].server.gate = overload.NewGate(1, 1, 0)

		start := time.Now()
		_, _, err := h.client("s2").Jobs(t.Context(), api.QueryOptions{})
		paused := time.Since(start) - 3*api.LeaderWait // each attempt waits in the leader's queue
		if !errors.Is(err, api.ErrBusy) || paused < 2*time.Second || paused > 4*time.Second {
			t.Errorf("got %v with pauses of %s, want two pauses of at least a second", err, paused)
		}
	})
}

func TestBlockingQueriesWaitWithoutASlot(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.agents["s1"].server.gate = overload.NewGate(1, 1, 1)
		c, q := h.client("s1"), api.QueryOptions{Index: h.lastIndex()}

		var wg sync.WaitGroup
		for range 300 {
			wg.Go(func() {
				if jobs, _, err := c.Jobs(t.Context(), q); err != nil || len(jobs) != 1 {
					t.Errorf("got %d jobs: %v", len(jobs), err)
				}
			})
		}
		synctest.Wait()

		if _, _, err := c.Nodes(t.Context(), api.QueryOptions{}); err != nil {
			t.Error(err)
		}
		h.place("web", "c1")
		wg.Wait()
	})
}
