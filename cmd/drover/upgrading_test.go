package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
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
	if err := o.commit(t.Context(), newApp(nil, io.Discard, io.Discard), c, set); err != nil {
		t.Fatal(err)
	}
	if want := []string{"PUT /v1/jobs/apply", "PUT /v1/jobs", "DELETE /v1/job/gone"}; !slices.Equal(asked, want) {
		t.Errorf("asked for %q, want %q", asked, want)
	}
	set.Stack = "shop"
	if err := o.commit(t.Context(), newApp(nil, io.Discard, io.Discard), c, set); !halfUpgraded(err) {
		t.Errorf("a stack needs all servers: %v", err)
	}
}

// TestRemoveWarnsOfOldAgent: a removed agent of level 3 leaves its tasks running, so the plan must not promise more.
func TestRemoveWarnsOfOldAgent(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		level     int
		reachable bool
		want      string
	}{
		{3, false, "does NOT stop its tasks"},
		{3, true, "exits with an error"},
		{4, false, "Its agent stops its tasks"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			var answer any = api.NodeView{Node: &state.Node{ID: "id", Level: tc.level}}
			if strings.HasSuffix(r.URL.Path, "/removal") {
				answer = api.RemovalPlan{NodeID: "id", Name: "n1", Client: true, Reachable: tc.reachable}
			}
			if err := json.NewEncoder(w).Encode(answer); err != nil {
				t.Error(err)
			}
		}))
		t.Cleanup(server.Close)
		c, err := api.New(api.Config{Addr: server.URL})
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		r := &removing{app: newApp(nil, &out, io.Discard), c: c, dryRun: true, deadline: time.Hour}
		if err := r.run(t.Context(), "n1"); err != nil || !strings.Contains(out.String(), tc.want) {
			t.Errorf("%+v: %v\n%s", tc, err, out.String())
		}
	}
}
