package manifest

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/convert/kubernetes"
	"github.com/drover-io/drover/state"
)

func TestOlderLeaderRepeatsNoJob(t *testing.T) {
	seed := func(image string) *state.Job {
		groups := []state.TaskGroup{{Tasks: []state.Task{{Driver: "docker", Config: map[string]any{"image": image}}}}}
		return &state.Job{Namespace: "default", ID: "seed", Type: state.JobTypeBatch, TaskGroups: groups}
	}
	o := applyOptions{converted: &kubernetes.Result{}}
	o.converted.Manifests.Origins = map[string]*state.Origin{"default/seed": {}}

	moved := "app:1@sha256:" + strings.Repeat("b", 64)
	for _, tc := range []struct {
		image, source string
		place         int
		refused       bool
	}{
		{"app:1", "", 1, true}, {"app:1", "", 0, false}, {"app:2", "", 1, false},
		{moved, "", 1, true}, {moved, moved, 1, false},
	} {
		plan := state.PlanView{Diff: state.DiffJobs(seed("a"), seed("b")), Groups: []state.GroupPlan{{Place: tc.place}}}
		leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(api.ApplyPlanResponse{Jobs: []api.JobPlanResponse{{PlanView: plan}}})
		}))
		t.Cleanup(leader.Close)
		c, err := api.New(api.Config{Addr: leader.URL})
		if err != nil {
			t.Fatal(err)
		}

		s := &jobSet{stored: map[string]*state.Job{"default/seed": seed("app:1")}}
		s.Jobs = []api.ApplyJob{{Job: seed(tc.image), Submission: &state.Submission{Source: tc.source}}}
		if err := o.checkRepeats(t.Context(), c, s); (err != nil) != tc.refused {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}

func TestUnknownLevelAppliesNoManifests(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		_ = json.NewEncoder(w).Encode(api.NewError(api.CodeForbidden, "", "no"))
	}))
	t.Cleanup(agent.Close)
	c, err := api.New(api.Config{Addr: agent.URL})
	if err != nil {
		t.Fatal(err)
	}

	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {a: b}\n"
	a := &cli.App{In: strings.NewReader(secret), Err: io.Discard, CachedClient: c}
	a.Getenv = func(string) string { return "" }
	o := applyOptions{paths: []string{"-"}}
	if _, err := o.loadFiles(t.Context(), a); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("got %v", err)
	}
}
