package apiserver

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func secretOf(path, value string) api.ApplySecret {
	return api.ApplySecret{Path: path, Items: map[string]string{"password": value}}
}

// wantRefusedAlike checks that an apply and its plan are refused with a cause.
func wantRefusedAlike(t *testing.T, c *api.Client, req *api.ApplyRequest, want cause.Code) {
	t.Helper()
	_, planErr := c.PlanApply(t.Context(), req)
	_, applyErr := c.ApplyJobs(t.Context(), req, api.WriteOptions{})
	for _, err := range []error{planErr, applyErr} {
		if got := wantCode(t, err, api.CodeConflict).Cause; got != want {
			t.Errorf("got the cause %q for %v, want %q", got, err, want)
		}
	}
}

func TestSecretsCommitWithTheirJobs(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		c, ctx, w := h.as("s1", "developer"), t.Context(), api.WriteOptions{}
		req := &api.ApplyRequest{
			Jobs:    []api.ApplyJob{{Job: testJob("new", 1), JobModifyIndex: 1}},
			Secrets: []api.ApplySecret{secretOf("secrets/a", "1")},
		}
		wantRefusedAlike(t, c, req, cause.IndexMismatch)
		if h.current().Variable("default", "secrets/a") != nil {
			t.Fatal("a refused apply has left a variable")
		}

		req.Jobs[0].JobModifyIndex = 0
		resp, err := c.ApplyJobs(ctx, req, w)
		if err != nil || resp.Plan.Secrets[0].Action != api.PlanCreate {
			t.Fatalf("got %+v, %v", resp, err)
		}
		if v := h.current().Variable("default", "secrets/a"); v.ModifyIndex != resp.Jobs[0].JobModifyIndex {
			t.Errorf("got the variable %+v for the job %+v", v, resp.Jobs[0])
		}

		// Without jobs, a later Secret keeps an earlier one from being written too.
		req = &api.ApplyRequest{Secrets: []api.ApplySecret{secretOf("secrets/b", "1"), secretOf("secrets/a", "2")}}
		wantRefusedAlike(t, c, req, cause.SecretDiffers)
		if h.current().Variable("default", "secrets/b") != nil {
			t.Fatal("a refused apply has left a variable")
		}

		req.Allow.Secrets = true
		if _, err := c.ApplyJobs(ctx, req, w); err != nil || h.current().Variable("default", "secrets/a").Version != 2 {
			t.Errorf("the Secret was not replaced: %v", err)
		}
	})
}

func TestInvalidSecrets(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		a := secretOf("secrets/a", "1")
		for _, req := range []*api.ApplyRequest{
			{Secrets: []api.ApplySecret{a, a}},
			{Secrets: []api.ApplySecret{a}, Allow: api.Allow{Secrets: true, KeptSecrets: true}},
			{Secrets: []api.ApplySecret{a, {Path: "secrets/empty"}}},
			{Secrets: []api.ApplySecret{a, secretOf("", "1")}},
			{Secrets: []api.ApplySecret{a, {Namespace: "no name", Path: "secrets/b", Items: a.Items}}},
		} {
			_, err := h.asRoot("s1").ApplyJobs(t.Context(), req, api.WriteOptions{})
			wantCode(t, err, api.CodeInvalid)
		}
		if h.current().Variable("default", "secrets/a") != nil {
			t.Error("a refused apply has left a variable")
		}
	})
}

func TestStackHasOneProject(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		c := h.as("s1", "developer")
		project := func(name, stack string) *api.ApplyRequest {
			req := &api.ApplyRequest{Stack: stack}
			req.Jobs = []api.ApplyJob{{Job: testJob(name, 1), Release: &state.Release{Origin: state.FromCompose}}}
			if k := h.current().Stack("default", stack); k != nil {
				req.StackModifyIndex = k.ModifyIndex
			}
			return req
		}
		if _, err := c.ApplyJobs(t.Context(), project("shop", "shop"), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}

		wantRefusedAlike(t, c, project("store", "shop"), cause.OtherProject)
		wantRefusedAlike(t, c, project("shop", "store"), cause.OtherProject)

		req := project("store", "store")
		req.Git = &api.GitApply{Directory: "Shop"}
		wantRefusedAlike(t, c, req, cause.OtherProject)
		req.Git.Directory = "staging"
		if _, err := c.PlanApply(t.Context(), req); err != nil {
			t.Error(err)
		}
	})
}

func TestFormsOnlyCreate(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		c := h.as("s1", "developer")
		form := func(name string, variables ...api.ApplyVariable) *api.ApplyRequest {
			job := api.ApplyJob{Job: testJob(name, 1), Release: &state.Release{Origin: state.FromDeploy}}
			return &api.ApplyRequest{Jobs: []api.ApplyJob{job}, Variables: variables}
		}
		secrets := api.ApplyVariable{Namespace: "default", Path: "nomad/jobs/a", Items: map[string]string{"a": "b"}}
		if _, err := c.ApplyJobs(t.Context(), form("first", secrets), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}

		wantRefusedAlike(t, c, form("first"), cause.OtherProject)
		wantRefusedAlike(t, c, form("second", secrets), cause.OtherProject)
	})
}
