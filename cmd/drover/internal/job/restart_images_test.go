package job

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func TestOlderServersRestartThePinnedBuild(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set(api.HeaderError, api.CodeMethod)
		w.WriteHeader(http.StatusMethodNotAllowed)
		_ = json.NewEncoder(w).Encode(api.Error{
			Code: api.CodeMethod, Message: "/v1/job/web/pull does not support the method PUT",
		})
	}))
	defer server.Close()
	client, err := api.New(api.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}

	var warnings strings.Builder
	config := map[string]any{"image": "app:1@sha256:" + strings.Repeat("1", 64), "force_pull": true}
	r := &Restarter{
		app: &cli.App{Err: &warnings}, Client: client, Job: api.JobListItem{ID: "web"},
		spec: &state.Job{TaskGroups: []state.TaskGroup{{Tasks: []state.Task{{Driver: "docker", Config: config}}}}},
	}
	left, _, err := r.deployNewest(t.Context(), make([]api.AllocListItem, 1))
	if err != nil || len(left) != 1 || !strings.Contains(warnings.String(), "older version") {
		t.Errorf("got %d allocations, %v, %q", len(left), err, warnings.String())
	}
}
