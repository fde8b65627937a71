package apiserver

import (
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// Stacks returns the fixtures of the apply and stack routes.
func (fixtureSets) Stacks() map[string]fixture {
	apply := func(*matrix) any {
		return api.ApplyRequest{Stack: "shop", Jobs: []api.ApplyJob{{Job: testJob("new", 1)}}}
	}
	shop := func(m *matrix) string {
		jobs := []state.AppliedJob{{Job: testJob("db", 1)}}
		m.h.apply(state.ApplyJobs{Namespace: "default", Stack: "shop", Jobs: jobs})
		return "shop"
	}
	return map[string]fixture{
		"job.apply":        {body: apply},
		"job.apply.plan":   {body: apply},
		"job.apply.check":  {body: apply},
		"stack.read":       {id: shop, unknown: api.CodeNotFound},
		"application.read": {id: shop, unknown: api.CodeNotFound},
		"stack.delete": {id: shop, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.StackDeleteRequest{} }},
		"stack.revert": {id: shop, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.StackRevertRequest{} }},
	}
}

// TestApplyRoutes checks that jobs are applied atomically, that a retry gets the same response, and that a conflicting
// apply reports what changed.
func TestApplyRoutes(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		c := h.client("s2")
		h.must(state.RegisterJob{Job: testJob("old", 1)})
		old := h.agents["s1"].store.Snapshot().Job("default", "old")
		req := &api.ApplyRequest{
			Stack: "shop", Jobs: []api.ApplyJob{{Job: testJob("db", 1)}, {Job: testJob("web", 1)}},
			Stops: []state.JobAt{{Namespace: "default", ID: "old", JobModifyIndex: old.JobModifyIndex}},
		}
		if plan, err := c.PlanApply(t.Context(), req); err != nil || len(plan.Jobs) != 2 {
			t.Fatalf("%+v, %v", plan, err)
		}
		w := api.WriteOptions{RequestID: "once"}
		for range 2 {
			got, err := c.ApplyJobs(t.Context(), req, w)
			if err != nil || len(got.Jobs) != 2 || got.Jobs[1].ID != "web" || !got.Jobs[1].Changed ||
				len(got.Stopped) != 1 {
				t.Fatalf("%+v, %v", got, err)
			}
		}
		_, err := c.ApplyJobs(t.Context(), req, api.WriteOptions{})
		var e *api.Error
		if !errors.As(err, &e) || e.Code != api.CodeConflict || !strings.Contains(e.Message, `job "web" was created`) ||
			!strings.Contains(e.Next, "apply again") {
			t.Errorf("the second apply: %v", err)
		}
		if _, err := c.PlanApply(t.Context(), req); !errors.Is(err, api.ErrConflict) {
			t.Errorf("plan of a conflicting apply: %v", err)
		}
		db := h.agents["s1"].store.Snapshot().Job("default", "db")
		for _, stack := range []string{"", "other"} {
			stops := []state.JobAt{{Namespace: "default", ID: "db", JobModifyIndex: db.JobModifyIndex}}
			_, err := c.ApplyJobs(t.Context(), &api.ApplyRequest{Stack: stack, Stops: stops}, api.WriteOptions{})
			if !errors.As(err, &e) || e.Cause != cause.OutsideStack {
				t.Errorf("pruning in stack %q: %v", stack, err)
			}
		}
		many := &api.ApplyRequest{Stops: make([]state.JobAt, 3000)}
		if _, err := c.ApplyJobs(t.Context(), many, api.WriteOptions{}); !errors.Is(err, api.ErrTooLarge) {
			t.Errorf("3000 jobs: %v", err)
		}
		k, _, err := c.Stack(t.Context(), "shop", api.QueryOptions{})
		if err != nil || len(k.Jobs) != 2 || k.Jobs[0].Stack != "shop" || k.Versions[0].Time == 0 {
			t.Errorf("%+v, %v", k, err)
		}
		reverted, err := c.RevertStack(t.Context(), "shop", 0, api.WriteOptions{})
		if err != nil || len(reverted.Jobs) != 2 || reverted.Jobs[0].Changed {
			t.Errorf("revert to the current version: %+v, %v", reverted, err)
		}
		if _, err := c.RevertStack(t.Context(), "shop", 5, api.WriteOptions{}); !errors.Is(err, api.ErrNotFound) {
			t.Errorf("revert to a missing version: %v", err)
		}
	})
}
