package manifest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// TestApplyDuringAnUpgrade checks that jobs are registered individually while older servers do not support an atomic
// apply.
func TestApplyDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	var requests []string
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		requests = append(requests, r.Method+" "+r.URL.Path)
		var resp any = api.JobRegisterResponse{Namespace: "default", ID: "web", Changed: true}
		if r.URL.Path == "/v1/jobs/apply" {
			w.WriteHeader(http.StatusConflict)
			resp = api.NewError(api.CodeConflict, "", "write: needs level 3, the cluster is at 2")
		}
		if err := json.NewEncoder(w).Encode(resp); err != nil {
			t.Error(err)
		}
	}))
	defer old.Close()
	c, err := api.New(api.Config{Addr: old.URL})
	if err != nil {
		t.Fatal(err)
	}
	set := &jobSet{pins: [][]api.ImagePin{nil}, ApplyRequest: api.ApplyRequest{
		Jobs:  []api.ApplyJob{{Job: &state.Job{Namespace: "default", ID: "web"}}},
		Stops: []state.JobAt{{Namespace: "default", ID: "gone"}},
	}}
	var o applyOptions
	if err := o.commit(t.Context(), cli.NewApp(nil, io.Discard, io.Discard), c, set); err != nil {
		t.Fatal(err)
	}
	want := []string{"PUT /v1/jobs/apply", "PUT /v1/jobs", "DELETE /v1/job/gone", "GET /v1/job/gone"}
	if !slices.Equal(requests, want) {
		t.Errorf("got requests %q, want %q", requests, want)
	}
	set.Stack = "shop"
	if err := o.commit(t.Context(), cli.NewApp(nil, io.Discard, io.Discard), c, set); !cli.IsUpgradePending(err) {
		t.Errorf("applying a stack: got %v, want an upgrade-pending error", err)
	}
}
