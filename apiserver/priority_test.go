package apiserver

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/overload"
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

func TestFollowerRejectsExcessLists(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		leader := h.agents["s1"].server
		leader.gate = overload.NewGate(1, 1, 1)
		var leave [2]func() // a slow request adds a slot
		for i, sender := range []string{"a", "b"} {
			leave[i], _ = leader.gate.Enter(t.Context(), overload.Lists, sender, time.Second)
		}

		list := func(want int) {
			if res, body := h.raw("s2:4646", "GET", "/v1/jobs", nil, nil); res.StatusCode != want {
				t.Errorf("got %s, want %d: %s", res.Status, want, body)
			}
		}
		var queued sync.WaitGroup
		for range 200 {
			queued.Go(func() { list(200) })
		}
		time.Sleep(2 * time.Second)

		list(429)
		hops := &h.agents["s2"].server.hops
		hops.mu.Lock()
		if got := len(hops.waiting); got != 32 {
			t.Errorf("the follower has forwarded %d lists, want 32", got)
		}
		hops.mu.Unlock()

		leave[0]()
		leave[1]()
		queued.Wait()
	})
}
