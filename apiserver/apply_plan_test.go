package apiserver

import (
	"errors"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// TestOnlyAProjectWaitsForTheScheduler also checks that an apply has the plan of its dry run, and that its retry is not
// refused.
func TestOnlyAProjectWaitsForTheScheduler(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		var runs atomic.Int32
		h.agents["s1"].server.b.Decider.PlanApply = func(snap *state.Snapshot, cmd state.ApplyJobs, now int64) (
			[]*state.PlanView, error,
		) {
			runs.Add(1)
			return fakePlanApply(snap, cmd, now)
		}

		c := h.client("s1")
		plain := &api.ApplyRequest{Jobs: []api.ApplyJob{{Job: testJob("plain", 1)}}}
		got, err := c.ApplyJobs(t.Context(), plain, api.WriteOptions{})
		if err != nil || runs.Load() > 0 || got.Plan.Services[0].Action != api.PlanCreate {
			t.Fatalf("got %+v, %v after %d runs of the scheduler", got, err, runs.Load())
		}

		job := testJob("shop", 1)
		job.TaskGroups[0].Services = []state.Service{{
			Name: "shop", Provider: "nomad",
			Tags: []string{"traefik.enable=true", "traefik.http.routers.shop.rule=Host(`shop.test`)"},
		}}
		req := &api.ApplyRequest{Jobs: []api.ApplyJob{{Job: job, Release: &state.Release{Origin: state.FromCompose}}}}
		dry, err := c.PlanApply(t.Context(), req)
		if err != nil || !reflect.DeepEqual(dry.Plan.Services[0].URLs, []string{"http://shop.test"}) {
			t.Fatalf("got %+v, %v", dry, err)
		}

		once := api.WriteOptions{RequestID: "once"}
		if got, err = c.ApplyJobs(t.Context(), req, once); err != nil || !reflect.DeepEqual(got.Plan, dry.Plan) {
			t.Fatalf("got %+v, %v, want the plan %+v", got, err, dry.Plan)
		}
		if got, err = c.ApplyJobs(t.Context(), req, once); err != nil || !got.Jobs[0].Changed {
			t.Errorf("the retry got %+v, %v", got, err)
		}
	})
}

func TestProjectThatDoesNotFitIsRefusedOnEveryRoute(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		running := []state.AllocReport{startedReport(h.place("shop", "n1").ID)}
		h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "n1", Boot: 1, Seq: 1, Allocs: running}}})
		h.must(state.RegisterJob{Job: testJob("shop", 1), Release: &state.Release{Origin: state.FromCompose}})
		h.agents["s1"].server.b.Decider.PlanApply = func(*state.Snapshot, state.ApplyJobs, int64) (
			[]*state.PlanView, error,
		) {
			return []*state.PlanView{{
				Diff:    []state.DiffLine{{Path: "group.web.count"}},
				Outcome: &state.PlanOutcome{Unplaced: []state.GroupExplanation{{TaskGroup: "web"}}},
			}}, nil
		}

		// The request has no record, so it inherits that of the project.
		stored := h.agents["s1"].store.Snapshot().Job("default", "shop")
		edited := new(*stored)
		edited.Meta = map[string]string{"edit": "1"}
		req := &api.ApplyRequest{Jobs: []api.ApplyJob{{Job: edited, JobModifyIndex: stored.JobModifyIndex}}}

		c := h.client("s1")
		_, dry := c.PlanApply(t.Context(), req)
		_, applied := c.ApplyJobs(t.Context(), req, api.WriteOptions{})
		_, registered := c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: edited}, api.WriteOptions{})
		for _, err := range []error{dry, applied, registered} {
			e, ok := errors.AsType[*api.Error](err)
			if !ok || e.Cause != cause.DoesNotFit || !strings.Contains(e.Message, "the running service web") {
				t.Errorf("got %v", err)
			}
		}
	})
}
