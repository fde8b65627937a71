package apiserver

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/evaluation"
	"github.com/drover-io/drover/state"
)

func (fixtureSets) Deployments() map[string]fixture {
	id := func(m *matrix) string { return m.h.startCanaryDeployment().DeploymentID() }
	deploymentID := func(m *matrix) string { return m.h.startCanaryDeployment().ID }
	evalID := func(m *matrix) string {
		j := m.h.startCanaryDeployment()
		return evaluation.ID(j.Namespace, j.ID, evaluation.Register, j.JobModifyIndex)
	}
	return map[string]fixture{
		"evaluation.read":        {id: evalID, unknown: api.CodeNotFound},
		"evaluation.allocations": {id: evalID, unknown: api.CodeNotFound},
		"job.evaluations":        {id: deploymentID, unknown: api.CodeNotFound},

		"deployment.read":        {id: id, unknown: api.CodeNotFound},
		"deployment.allocations": {id: id, unknown: api.CodeNotFound},
		"job.deployments":        {id: deploymentID, unknown: api.CodeNotFound},
		"job.deployment":         {id: deploymentID, unknown: api.CodeNotFound},
		"job.verdict":            {id: deploymentID, unknown: api.CodeNotFound},
		"deployment.promote": {id: id, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.PromoteRequest{All: true} }},
		"deployment.pause": {id: id, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.PauseRequest{Pause: true} }},
		"deployment.fail": {id: id, unknown: api.CodeNotFound},
		"deployment.health": {id: id, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.AllocHealthRequest{} }},
	}
}

// startCanaryDeployment registers a job whose second version is waiting for its canary to be promoted.
func (h *testCluster) startCanaryDeployment() *state.Job {
	h.t.Helper()
	row := func() *state.Job { return h.agents["s1"].store.Snapshot().Job("default", "rolled") }
	if row() != nil {
		return row()
	}
	setRollout := func(status string, change func(*state.GroupRollout)) {
		j := row()
		r := *j.Rollout
		g := r.Groups["web"]
		change(&g)
		r.Status = status
		r.Groups = map[string]state.GroupRollout{"web": g}
		h.must(state.ApplyPlan{Term: testTerm, Rollouts: []state.RolloutChange{{Namespace: "default", JobID: j.ID,
			JobModifyIndex: j.JobModifyIndex, ModifyIndex: j.Rollout.ModifyIndex, Rollout: &r}}})
	}
	job := testJob("rolled", 1)
	job.TaskGroups[0].Update = state.UpdateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks, Canary: 1,
		HealthyDeadline: time.Minute, ProgressDeadline: time.Hour}
	h.must(state.RegisterJob{Job: job})
	setRollout(state.RolloutSuccessful, func(g *state.GroupRollout) { g.Best = 1 })
	next := *row()
	next.Meta = map[string]string{"version": "2"}
	h.must(state.RegisterJob{Job: &next})
	setRollout(state.RolloutRunning, func(g *state.GroupRollout) { g.Ready = true })
	return row()
}

// TestDeploymentRoutes checks that a deployment can be read by ID and by job and can be controlled, and that invalid
// transitions are rejected.
func TestDeploymentRoutes(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx, c := t.Context(), h.client("c1")
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		id := h.startCanaryDeployment().DeploymentID()
		all, _, err := c.JobDeployments(ctx, "rolled", api.QueryOptions{})
		if err != nil || len(all) != 2 || all[0].ID != id || all[0].JobVersion != 1 || all[1].Status != "successful" {
			t.Fatalf("deployments: %+v, %v", all, err)
		}
		if d, err := c.FindDeployment(ctx, id[:8], api.QueryOptions{}); err != nil || !d.TaskGroups["web"].Ready {
			t.Errorf("found %+v, %v", d, err)
		}
		if _, err := c.PromoteDeployment(ctx, id, nil, api.WriteOptions{}); err != nil {
			t.Error(err)
		}
		_, err = c.PromoteDeployment(ctx, id, nil, api.WriteOptions{})
		wantCode(t, err, api.CodeConflict)
		if err == nil || !strings.Contains(err.Error(), "no canaries to promote") {
			t.Errorf("promoted twice: %v", err)
		}
		for _, pause := range []bool{true, false} {
			if _, err := c.PauseDeployment(ctx, id, pause, api.WriteOptions{}); err != nil {
				t.Error(err)
			}
		}
		if _, err := c.FailDeployment(ctx, id, api.WriteOptions{}); err != nil {
			t.Error(err)
		}
		wantCode(t, errOf(c.PauseDeployment(ctx, id, false, api.WriteOptions{})), api.CodeConflict)
		wantCode(t, errOf(c.FailDeployment(ctx, all[1].ID, api.WriteOptions{})), api.CodeConflict)
		if d, _, err := c.JobDeployment(ctx, "rolled", api.QueryOptions{}); err != nil || d.Status != "failed" {
			t.Errorf("%+v, %v", d, err)
		}
	})
}

func TestVerdictRoute(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx, c := t.Context(), h.client("c1")
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		id := h.startCanaryDeployment().DeploymentID()

		v, meta, err := c.JobVerdict(ctx, "rolled", "", false, api.QueryOptions{})
		if err != nil || v.Code != state.VerdictAwaitingPromotion || v.Version != 1 || v.Total.Missing != 1 {
			t.Fatalf("got %+v, %v", v, err)
		}
		if d, _, err := c.Deployment(ctx, id, api.QueryOptions{}); err != nil || d.Verdict != v.Deployment {
			t.Errorf("got %+v (%v), want the verdict %+v", d, err, v.Deployment)
		}

		if _, err := c.FailDeploymentWithReason(ctx, id, "too slow", api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		for goal, want := range map[string]state.VerdictCode{
			"deployed": state.VerdictFailed, "running": state.VerdictInProgress,
		} {
			v, _, err := c.JobVerdict(ctx, "rolled", goal, true, api.QueryOptions{Index: meta.Index})
			if err != nil || v.Code != want || v.Deployment.Reason != "too slow" {
				t.Errorf("goal %s: got %+v (%v), want %s", goal, v, err, want)
			}
		}

		_, _, err = c.JobVerdict(ctx, "rolled", "done", false, api.QueryOptions{})
		wantCode(t, err, api.CodeInvalid)
	})
}
