package apiserver

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestJobsOfAnyName checks that every agent finds a job by any valid name, with and without escapes in the path.
func TestJobsOfAnyName(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		h.must(state.RegisterJob{Job: testJob("team", 1)})
		for _, id := range []string{"team/web", "m\u00fcller", "100%", "a//b", "..a", "a?b#c", "team/plan"} {
			h.must(state.RegisterJob{Job: testJob(id, 1)})
			for _, at := range []string{"s1", "s2", "c1"} {
				got, _, err := h.client(at).Job(t.Context(), id, api.QueryOptions{})
				if err != nil || got.ID != id {
					t.Errorf("%s at %s: got %+v, %v", id, at, got, err)
				}
			}
			if _, _, err := h.client("c1").JobAllocations(t.Context(), id, api.QueryOptions{}); err != nil {
				t.Errorf("allocations of %s: %v", id, err)
			}
		}
		for path, want := range map[string]string{
			"/v1/job/team/web": "team/web", "/v1/job/team%2Fweb": "team/web", "/v1/job/m\u00fcller": "m\u00fcller",
			"/v1/job/team": "team", "/v1/job/team/web/summary": "team/web",
		} {
			res, body := h.raw("c1:4646", http.MethodGet, path, nil, nil)
			var got struct{ ID, JobID string }
			if err := json.Unmarshal(body, &got); err != nil || got.ID+got.JobID != want {
				t.Errorf("%s: %s %s", path, res.Status, body)
			}
		}
	})
}
