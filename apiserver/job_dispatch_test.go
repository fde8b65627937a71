package apiserver

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func (fixtureSets) Runs() map[string]fixture {
	return map[string]fixture{
		"job.dispatch": {id: func(m *matrix) string {
			return m.h.registerParentJobs("convert")
		}, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.DispatchRequest{Payload: []byte("x")} }},
		"job.periodic.force": {id: func(m *matrix) string { return m.h.registerParentJobs("backup") },
			unknown: api.CodeNotFound},
	}
}

// registerParentJobs registers the parameterized job convert and the periodic job backup, and returns id.
func (h *testCluster) registerParentJobs(id string) string {
	h.t.Helper()
	if h.agents["s1"].store.Snapshot().Job("default", id) != nil {
		return id
	}
	job := testJob(id, 1)
	job.Type = state.JobTypeBatch
	job.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{}
	if id == "backup" {
		job.Periodic = &state.Periodic{Spec: "0 3 * * *", Enabled: true}
	} else {
		job.ParameterizedJob = &state.ParameterizedJob{Payload: state.PayloadRequired, MetaOptional: []string{"format"}}
	}
	h.must(state.RegisterJob{Job: job})
	return id
}

// TestDispatchRoutes checks that a run is a job with a parent ID, and that the parent's responses describe its runs.
func TestDispatchRoutes(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		c := h.client("s2")
		convert := h.registerParentJobs("convert")
		backup := h.registerParentJobs("backup")
		first, err := c.DispatchJob(t.Context(), convert, &api.DispatchRequest{
			Payload: []byte("pixels"), Meta: map[string]string{"format": "png"}, IDPrefixTemplate: "nightly",
			IdempotencyToken: "picture 7", Priority: 70,
		}, api.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		run, _, err := c.Job(t.Context(), first.DispatchedJobID, api.QueryOptions{})
		if err != nil || run.ParentID != convert || run.Payload != "cGl4ZWxz" || run.Meta["format"] != "png" ||
			run.Priority != 70 || !strings.HasPrefix(run.ID, "convert/dispatch-nightly-") {
			t.Errorf("the run is %+v, %v", run, err)
		}
		again, err := c.DispatchJob(t.Context(), convert, &api.DispatchRequest{Payload: []byte("other"),
			IdempotencyToken: "picture 7"}, api.WriteOptions{})
		if err != nil || again.DispatchedJobID != first.DispatchedJobID || !again.Repeated {
			t.Errorf("with the same token: %+v, %v", again, err)
		}
		forced, err := c.ForcePeriodicJob(t.Context(), backup, api.WriteOptions{})
		if err != nil || !strings.HasPrefix(forced.DispatchedJobID, "backup/periodic-") {
			t.Errorf("forced: %+v, %v", forced, err)
		}
		for id, next := range map[string]int{convert: 0, backup: 3} {
			j, _, err := c.Job(t.Context(), id, api.QueryOptions{})
			if err != nil || j.Status != state.JobStatusRunning || len(j.NextRuns) != next ||
				*j.JobSummary.Children != (api.RunCounts{Pending: 1}) {
				t.Errorf("%s: %s, next %v, %+v, %v", id, j.Status, j.NextRuns, j.JobSummary.Children, err)
			}
			runs, _, err := c.RunsOf(t.Context(), id, api.QueryOptions{})
			if err != nil || len(runs) != 1 {
				t.Errorf("%s has runs %+v, %v", id, runs, err)
			}
		}
		for want, try := range map[string]func() error{
			"requires a payload": func() error {
				_, err := c.DispatchJob(t.Context(), convert, &api.DispatchRequest{}, api.WriteOptions{})
				return err
			},
			"unknown meta keys: size": func() error {
				_, err := c.DispatchJob(t.Context(), convert, &api.DispatchRequest{Payload: []byte("x"),
					Meta: map[string]string{"size": "1"}}, api.WriteOptions{})
				return err
			},
			"at most 16384 bytes, got 16385": func() error {
				_, err := c.DispatchJob(t.Context(), convert, &api.DispatchRequest{Payload: make([]byte, 16385)},
					api.WriteOptions{})
				return err
			},
			"periodic, not parameterized": func() error {
				_, err := c.DispatchJob(t.Context(), backup, &api.DispatchRequest{}, api.WriteOptions{})
				return err
			},
			"is not periodic": func() error {
				_, err := c.ForcePeriodicJob(t.Context(), convert, api.WriteOptions{})
				return err
			},
		} {
			if err := try(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

// TestConditionFollowsRuns checks that a change of a run wakes a blocking query of its parent, and is not hidden by
// the cache.
func TestConditionFollowsRuns(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		c, id := h.client("s1"), h.registerParentJobs("backup")
		run, err := c.ForcePeriodicJob(t.Context(), id, api.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}

		j, meta, err := c.Job(t.Context(), id, api.QueryOptions{})
		if err != nil || j.JobSummary.Condition.Summary != "scheduled; 1 active run" {
			t.Fatalf("got %+v, %v", j, err)
		}

		start := time.Now()
		time.AfterFunc(time.Second, func() { h.must(state.StopJob{Namespace: "default", JobID: run.DispatchedJobID}) })
		j, _, err = c.Job(t.Context(), id, api.QueryOptions{Index: meta.Index})
		if err != nil || j.JobSummary.Condition.Summary != "scheduled" || time.Since(start) > 2*time.Second {
			t.Errorf("after %s: %+v, %v", time.Since(start), j, err)
		}
	})
}
