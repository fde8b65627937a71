package apiserver

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/state"
)

// Releases returns the fixtures of the routes of releases.
func (fixtureSets) Releases() map[string]fixture {
	updated := func(m *matrix) string { return m.h.updatedJob("notes") }
	return map[string]fixture{
		"release.list": {id: updated, unknown: api.CodeNotFound},
		"release.plan": {id: updated, unknown: api.CodeNotFound, query: "to=0"},
	}
}

func getJSON[T any](t *testing.T, h *testCluster, path string) (out T) {
	t.Helper()
	resp, body := h.raw("s1:4646", http.MethodGet, path, nil, nil)
	if err := json.Unmarshal(body, &out); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: %s: %s", path, resp.Status, body)
	}
	return out
}

func TestReleasesOfStack(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		apply := func(jobs ...*state.Job) {
			cmd := applyAll(h.current(), jobs, nil, 0)
			cmd.Namespace, cmd.Stack = "default", "shop"
			if k := h.current().Stack("default", "shop"); k != nil {
				cmd.StackModifyIndex = k.ModifyIndex
			}
			h.must(cmd)
		}
		apply(testJob("app", 1))
		apply(testJob("app", 2), testJob("cache", 1))
		const planPath = "/v1/revert-plan/shop?is_stack=true&to=0"
		earlier := getJSON[appview.RollbackPlan](t, h, planPath)
		h.must(state.RegisterJob{Job: testJob("app", 3), Scales: true})

		all := getJSON[appview.ReleaseList](t, h, "/v1/releases/shop?is_stack=true").Releases
		if len(all) != 2 || !all[0].Live || all[1].Live {
			t.Fatalf("got %+v, want two versions, of which the scaled one is live", all)
		}
		if c := all[0].Changes; len(c) != 2 || c[0].Settings[0].New != "2" || !c[1].Starts {
			t.Errorf("version 1: got %+v, want 2 replicas and a new job", c)
		}

		// The plan starts from what runs, and not from the last version of the stack.
		plan := getJSON[appview.RollbackPlan](t, h, planPath)
		if c := plan.Changes; len(c) != 2 || c[0].Settings[0].Old != "3" || !c[1].Stops {
			t.Errorf("plan: got %+v, want a change from 3 replicas and a stopped job", c)
		}
		if plan.Basis == earlier.Basis {
			t.Errorf("the basis %q has not changed with the job", plan.Basis)
		}
		if h.current().Job("default", "cache").Stop {
			t.Error("the plan has stopped a job")
		}

		h.must(state.StopJob{Namespace: "default", JobID: "cache"})
		all = getJSON[appview.ReleaseList](t, h, "/v1/releases/shop?is_stack=true").Releases
		if !all[0].Drift || len(all[0].Changes) != 1 || !all[0].Changes[0].Stops {
			t.Errorf("got %+v, want the stop of a job first", all)
		}
	})
}
