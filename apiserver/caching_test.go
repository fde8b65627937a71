package apiserver

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestCachedJobResponses checks that a job's response reflects every change to the job, and comes from the cache
// otherwise.
func TestCachedJobResponses(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		a := h.place("web", "n1")
		s1 := h.agents["s1"]
		cached := func() *encoded {
			out, _ := s1.server.cache.objects.Peek(objectKey{"job.read", "default", "web", false})
			return out
		}
		read := func(path string) (int, string) {
			resp, body := h.raw("s1:4646", http.MethodGet, path, nil, nil)
			return resp.StatusCode, string(body)
		}
		status := func(s string) state.SetNodeStatus {
			return state.SetNodeStatus{Term: testTerm,
				Changes: []state.NodeStatusChange{{NodeID: "n1", Boot: 1, Status: s}}}
		}
		for _, step := range []struct {
			name   string
			cmd    state.Command
			reused bool // the previous response is reused
		}{
			{"as placed", nil, false},
			{"read again", nil, true},
			{"another job", state.RegisterJob{Job: testJob("other", 1)}, true},
			{"the allocation is running", state.Report{Nodes: []state.NodeReport{{NodeID: "n1", Boot: 1, Seq: 1,
				Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientRunning}}}}}, false},
			{"its node is disconnected", status(state.NodeStatusDisconnected), false},
			{"its node is ready again", status(state.NodeStatusReady), false},
			{"a new version", state.RegisterJob{Job: testJob("web", 2)}, false},
			{"stopped", state.StopJob{Namespace: "default", JobID: "web"}, false},
		} {
			before := cached()
			if step.cmd != nil {
				h.must(step.cmd)
			}
			snap := s1.store.Snapshot()
			want, err := json.Marshal(jobView(snap, snap.Job("default", "web"), time.Now()))
			if err != nil {
				t.Fatal(err)
			}
			if code, got := read("/v1/job/web"); code != http.StatusOK || got != string(want)+"\n" {
				t.Errorf("%s: got %d %s\nwant %s", step.name, code, got, want)
			}
			if reused := cached() == before; reused != step.reused {
				t.Errorf("%s: cached response reused: %v, want %v", step.name, reused, step.reused)
			}
		}
		if code, _ := read("/v1/job/web?namespace=else"); code != http.StatusNotFound {
			t.Errorf("a job of that name in another namespace: %d", code)
		}
		if _, got := read("/v1/job/web?pretty"); len(got) < 10 || got[:3] != "{\n " {
			t.Errorf("pretty: %.20q", got)
		}
	})
}

// TestPurgedJobIsNotServedFromCache checks that a purged job is not found, however many jobs were purged after it.
func TestPurgedJobIsNotServedFromCache(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		status := func() int {
			resp, _ := h.raw("s1:4646", http.MethodGet, "/v1/job/gone", nil, nil)
			return resp.StatusCode
		}
		h.must(state.RegisterJob{Job: testJob("gone", 0)})
		if got := status(); got != http.StatusOK {
			t.Fatalf("existing job: got status %d", got)
		}
		h.must(state.StopJob{Namespace: "default", JobID: "gone", Purge: true})
		for i := range 1100 { // more than the state tracks as dirty
			id := "other-" + strconv.Itoa(i)
			h.must(state.RegisterJob{Job: testJob(id, 0)})
			h.must(state.StopJob{Namespace: "default", JobID: id, Purge: true})
		}
		if n := len(slices.Collect(h.agents["s1"].store.Snapshot().Jobs())); n > 0 {
			t.Fatalf("%d jobs are left", n)
		}
		if got := status(); got != http.StatusNotFound {
			t.Errorf("purged job: got status %d", got)
		}
	})
}
