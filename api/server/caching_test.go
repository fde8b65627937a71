package server

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/drover-io/drover/state"
)

// TestKeptAnswers: a job that is read again is answered as it stands, whatever changed, and without being looked at
// when nothing of it did.
func TestKeptAnswers(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		a := h.place("web", "n1")
		s1 := h.agents["s1"]
		kept := func() *encoded {
			out, _ := s1.server.cache.objects.Peek(objectKey{"job.read", "default", "web"})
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
			name  string
			cmd   state.Command
			again bool // the answer before is given again
		}{
			{"as placed", nil, false},
			{"read again", nil, true},
			{"another job", state.RegisterJob{Job: testJob("other", 1)}, true},
			{"the copy runs", state.Report{Nodes: []state.NodeReport{{NodeID: "n1", Boot: 1, Seq: 1,
				Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientRunning}}}}}, false},
			{"its node is out of touch", status(state.NodeStatusDisconnected), false},
			{"it is back", status(state.NodeStatusReady), false},
			{"a new version", state.RegisterJob{Job: testJob("web", 2)}, false},
			{"stopped", state.StopJob{Namespace: "default", JobID: "web"}, false},
		} {
			before := kept()
			if step.cmd != nil {
				h.must(step.cmd)
			}
			snap := s1.store.Snapshot()
			want, err := json.Marshal(jobView(snap, snap.Job("default", "web")))
			if err != nil {
				t.Fatal(err)
			}
			if code, got := read("/v1/job/web"); code != http.StatusOK || got != string(want)+"\n" {
				t.Errorf("%s: answered %d %s\nwant %s", step.name, code, got, want)
			}
			if again := kept() == before; again != step.again {
				t.Errorf("%s: the answer before was given again: %v, want %v", step.name, again, step.again)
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

// TestKeptAnswersOfWhatIsGone: a job that was removed is not answered, however many others went after it.
func TestKeptAnswersOfWhatIsGone(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		status := func() int {
			resp, _ := h.raw("s1:4646", http.MethodGet, "/v1/job/gone", nil, nil)
			return resp.StatusCode
		}
		h.must(state.RegisterJob{Job: testJob("gone", 0)})
		if got := status(); got != http.StatusOK {
			t.Fatalf("a job is answered %d", got)
		}
		h.must(state.StopJob{Namespace: "default", JobID: "gone", Purge: true})
		for i := range 1100 { // more than are remembered
			id := "other-" + strconv.Itoa(i)
			h.must(state.RegisterJob{Job: testJob(id, 0)})
			h.must(state.StopJob{Namespace: "default", JobID: id, Purge: true})
		}
		if n := len(slices.Collect(h.agents["s1"].store.Snapshot().Jobs())); n > 0 {
			t.Fatalf("%d jobs are left", n)
		}
		if got := status(); got != http.StatusNotFound {
			t.Errorf("a job that is gone is answered %d", got)
		}
	})
}
