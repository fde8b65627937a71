package apiserver

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestEnvFilesFollowJobVersions(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx, c := t.Context(), h.as("s1", "developer")
		store := func(value string) string {
			v, err := c.StoreEnvFile(ctx, "shop", map[string]string{"A": value}, api.WriteOptions{})
			if err != nil {
				t.Fatal(err)
			}
			return v.Path
		}
		register := func(id, path string) {
			job := testJob(id, 1)
			job.TaskGroups[0].Tasks[0].Templates = []state.Template{
				{DestPath: "secrets/a", Perms: "0600", ChangeMode: "noop", EmbeddedTmpl: `{{ nomadVar "` + path + `" }}`},
			}
			if _, err := c.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}

		const foreign = "nomad/jobs/shop/env-file/mine"
		if _, err := c.PutVariable(ctx, foreign, map[string]string{"A": "mine"}, nil, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		old, copied := store("old"), store("copied")
		refused, current := store("refused"), store("current")
		edited, shared := store("new"), store("shared")
		if _, err := c.PutVariable(ctx, edited, map[string]string{"A": "edited"}, nil, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		far := &api.JobRegisterRequest{Job: testJob("far", 1)}
		far.Job.Namespace, far.Job.Meta = "team", map[string]string{"path": shared + "@default"}
		if _, err := h.asRoot("s1").RegisterJob(ctx, far, api.WriteOptions{Namespace: "team"}); err != nil {
			t.Fatal(err)
		}

		register("shop", old)
		register("other", copied)
		register("shop", current)
		pending := store("pending")
		if again := store("current"); again != current {
			t.Errorf("the same values moved from %s to %s", current, again)
		}

		for path, want := range map[string]string{
			old: "old", copied: "copied", current: "current", pending: "pending", foreign: "mine",
			edited: "edited", shared: "shared",
		} {
			v, _, err := h.asRoot("s1").Variable(ctx, path, nil, api.QueryOptions{})
			if err != nil || v.Items["A"] != want || v.Version != 1 && path != edited {
				t.Errorf("%s: got %+v, %v", want, v, err)
			}
		}
		_, _, err := h.asRoot("s1").Variable(ctx, refused, nil, api.QueryOptions{})
		if !errors.Is(err, api.ErrNotFound) {
			t.Errorf("reading the unused variable: got %v, want it deleted", err)
		}

		listed, _, err := h.asRoot("s1").Variables(ctx, api.QueryOptions{})
		if err != nil || len(listed) == 0 {
			t.Fatalf("listing variables: got %v, %v", listed, err)
		}
		for _, v := range listed {
			if got, want := v.CurrentEnvFile, v.Path == current || v.Path == copied; got != want {
				t.Errorf("%s is current: got %t, want %t", v.Path, got, want)
			}
		}

		everywhere := api.WriteOptions{Namespace: api.AllNamespaces}
		_, err = h.asRoot("s1").StoreEnvFile(ctx, "shop", map[string]string{"A": "old"}, everywhere)
		wantCode(t, err, api.CodeInvalid)
	})
}

func TestWhoStoresEnvFiles(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		deny := []state.VariableRule{{Path: "nomad/jobs/*", Capabilities: []string{state.VariableDeny}}}
		for name, rule := range map[string]state.NamespaceRule{
			"pipeline": {Name: "default", Capabilities: []string{string(api.CapDeployContainers)}},
			"denied":   {Name: "default", Access: state.AccessWrite, Variables: deny},
		} {
			h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: name, Namespaces: []state.NamespaceRule{rule}}})
			h.token(name)
		}
		h.token("deployer")

		privileged := testJob("root", 1)
		privileged.TaskGroups[0].Tasks[0].Driver = "raw_exec"
		request := &api.JobRegisterRequest{Job: privileged}
		if _, err := h.asRoot("s1").RegisterJob(t.Context(), request, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}

		for _, c := range []struct {
			token, job string
			allowed    bool
		}{
			{"developer", "root", true}, {"deployer", "root", false}, {"pipeline", "shop", true},
			{"pipeline", "root", false}, {"denied", "shop", false}, {"viewer", "shop", false},
		} {
			items := map[string]string{"A": "x"}
			_, err := h.as("s1", c.token).StoreEnvFile(t.Context(), c.job, items, api.WriteOptions{})
			if c.allowed && err != nil {
				t.Errorf("%+v: %v", c, err)
			} else if !c.allowed {
				wantCode(t, err, api.CodeForbidden)
			}
		}
	})
}
