package apiserver

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestTopologyIsThrottled checks that stale reads reuse a response while rebuilding would be expensive, that they see
// changes immediately when it is cheap, and that other reads always get the current state.
func TestTopologyIsThrottled(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		s := h.agents["s1"].server
		builds := 0
		cost := time.Second
		s.b.Decider.Topology = func(snap *state.Snapshot, _ int64) *state.Topology {
			builds++
			time.Sleep(cost)
			return &state.Topology{Index: snap.Index()}
		}
		change := func() { h.must(state.RegisterJob{Job: testJob("web", 1)}) }
		read := func(query string, want int) {
			t.Helper()
			res, body := h.raw("s1:4646", http.MethodGet, "/v1/topology"+query,
				http.Header{"Accept-Encoding": {"gzip"}}, nil)
			if res.StatusCode != http.StatusOK || builds != want || res.Header.Get(api.HeaderIndex) == "" {
				t.Fatalf("got %s, built %d times, want %d: %s", res.Status, builds, want, body)
			}
		}
		read("?stale", 1)
		time.Sleep(time.Minute)
		read("?stale", 1) // nothing has changed
		change()
		read("?stale", 2)
		change()
		read("?stale", 2)
		read("", 3)
		time.Sleep(time.Minute)
		cost = 0
		read("?stale", 4)
		change()
		read("?stale", 5)
	})
}

func TestNodesStats(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.place("web", "c1")
		c := h.client("s2")
		got, _, err := c.NodesStats(t.Context(), []string{"c1", "unknown"}, api.QueryOptions{})
		if err != nil || len(got) != 2 {
			t.Fatalf("%+v, %v", got, err)
		}
		if got[0].NodeID != "c1" || got[0].Stats == nil || got[0].Error != "" {
			t.Errorf("a ready node: %+v", got[0])
		}
		if got[1].Stats != nil || got[1].Error != "the node does not exist" {
			t.Errorf("an unknown node: %+v", got[1])
		}
		_, _, err = c.NodesStats(t.Context(), slices.Repeat([]string{"c1"}, api.MaxStatsNodes+1), api.QueryOptions{})
		wantCode(t, err, api.CodeInvalid)
	})
}
