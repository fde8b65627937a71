package node

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// monitorDrain returns the output for a drain that has one allocation of a job at the first poll, and then ends.
func monitorDrain(t *testing.T, j api.JobView) string {
	var polls atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var response any = j
		switch r.URL.Path {
		case "/v1/node/id":
			view := api.NodeView{Node: &state.Node{ID: "id", Name: "n1"}}
			view.Drain = polls.Add(1) == 1
			response = view
		case "/v1/node/id/drain":
			response = api.DrainResponse{Plan: &state.DrainPlan{}}
		case "/v1/node/id/allocations":
			allocs := []api.AllocListItem{}
			if polls.Load() == 1 {
				allocs = append(allocs, api.AllocListItem{
					Name: "db.g[0]", Namespace: "default", JobID: "db", TaskGroup: "g", JobType: state.JobTypeService,
					DesiredStatus: state.DesiredRun, ClientStatus: state.ClientRunning,
				})
			}
			response = allocs
		}

		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(response); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)

	c, err := api.New(api.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	n := api.NodeListItem{ID: "id", Name: "n1", Drain: true}
	if err := (&drainOptions{monitor: true}).run(t.Context(), cli.NewApp(nil, &out, &out), c, n); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestDrainNamesAFailedPreparation(t *testing.T) {
	t.Parallel()
	j := api.JobView{Job: &state.Job{ID: "db"}}
	j.JobSummary.Condition.Preparation = &state.Preparation{
		TaskGroup: "g", Status: state.PreparationStatus{Error: "no such image"},
	}

	out := monitorDrain(t, j)
	if !strings.Contains(out, "db keeps running, because its replacement cannot start: no such image") ||
		strings.Contains(out, "Warning") {
		t.Errorf("got:\n%s", out)
	}

	// The stable version moves then, so the error is not what the drain waits for.
	j.JobSummary.Condition.Code = state.JobDeploymentFailed
	if out := monitorDrain(t, j); strings.Contains(out, "no such image") {
		t.Errorf("after the deployment has failed, got:\n%s", out)
	}
}

func TestDrainWarnsOfAServiceThatFoundNoNode(t *testing.T) {
	t.Parallel()
	blocked := &state.Blocked{Reason: "volume is on node n1", Groups: map[string]int{"g": 1}}

	out := monitorDrain(t, api.JobView{Job: &state.Job{ID: "db", Blocked: blocked}})
	_, end, _ := strings.Cut(out, "is empty")
	if !strings.Contains(end, "Warning: db.g[0] has stopped") || !strings.Contains(end, blocked.Reason) {
		t.Errorf("got:\n%s", out)
	}
}
