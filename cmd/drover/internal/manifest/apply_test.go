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

// TestApplyDuringAnUpgrade: servers of the released version know no apply; jobs are registered one by one.
func TestApplyDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	var asked []string
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		asked = append(asked, r.Method+" "+r.URL.Path)
		var answer any = api.JobRegisterResponse{Namespace: "default", ID: "web", Changed: true}
		if r.URL.Path == "/v1/jobs/apply" {
			w.WriteHeader(http.StatusConflict)
			answer = api.NewError(api.CodeConflict, "", "write: needs level 3, the cluster is at 2")
		}
		if err := json.NewEncoder(w).Encode(answer); err != nil {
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
	if want := []string{"PUT /v1/jobs/apply", "PUT /v1/jobs", "DELETE /v1/job/gone"}; !slices.Equal(asked, want) {
		t.Errorf("asked for %q, want %q", asked, want)
	}
	set.Stack = "shop"
	if err := o.commit(t.Context(), cli.NewApp(nil, io.Discard, io.Discard), c, set); !cli.IsUpgradePending(err) {
		t.Errorf("a stack needs all servers: %v", err)
	}
}
