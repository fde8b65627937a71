package apiserver

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// A plan confirms a guess of a value, so it is only for those whose jobs could print that value.
func TestAppliedVariablesMustBeComparable(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		policy := granting("other", api.CapSubmitJob)
		policy.Namespaces = append(policy.Namespaces, state.NamespaceRule{
			Name: "default", Variables: []state.VariableRule{{Path: "*", Capabilities: []string{state.VariableWrite}}},
		})
		h.must(state.PutACLPolicy{Policy: policy})
		h.token("custom")

		req := &api.ApplyRequest{Variables: []api.ApplyVariable{
			{Namespace: "default", Path: "secrets/db", Items: map[string]string{"password": "guess"}},
		}}
		_, err := h.as("s1", "custom").PlanApply(t.Context(), req)
		wantCode(t, err, api.CodeForbidden)

		req.Jobs = []api.ApplyJob{{Job: testJob("new", 1)}}
		if _, err := h.as("s1", "developer").PlanApply(t.Context(), req); err != nil {
			t.Errorf("developer: %v", err)
		}
	})
}

func TestAppliedVariableIsAuditedOnce(t *testing.T) {
	runAudited(t, func(t *testing.T, m *audited) {
		m.entries() // those of the fixture
		_, err := m.h.as("s1", "ann").ApplyJobs(t.Context(), &api.ApplyRequest{
			Jobs:      []api.ApplyJob{{Job: testJob("new", 1)}},
			Variables: []api.ApplyVariable{{Namespace: "default", Path: "db", Items: map[string]string{"a": "b"}}},
		}, api.WriteOptions{})
		got := slices.DeleteFunc(m.entries(), func(l api.AuditLine) bool { return l.Action == "TurnDataKey" })
		if err != nil || len(got) != 1 || got[0].Object != "job default/new; variable default/db" {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestAppliedVariablesNeedWriteAccess(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		policy := granting("default", api.CapSubmitJob, api.CapHostAccess)
		policy.Namespaces[0].Variables = []state.VariableRule{
			{Path: "theirs", Capabilities: []string{state.VariableRead}},
			{Path: "ours", Capabilities: []string{state.VariableRead, state.VariableWrite}},
		}
		h.must(state.PutACLPolicy{Policy: policy})
		h.token("custom")

		for path, want := range map[string]bool{"theirs": false, "ours": true} {
			job := testJob(path, 1)
			job.TaskGroups[0].Tasks[0].Driver = "docker"
			job.TaskGroups[0].Tasks[0].Config = map[string]any{"image": "app:1"}

			_, err := h.as("s1", "custom").ApplyJobs(t.Context(), &api.ApplyRequest{
				Jobs:      []api.ApplyJob{{Job: job}},
				Variables: []api.ApplyVariable{{Namespace: "default", Path: path, Items: map[string]string{"a": "b"}}},
			}, api.WriteOptions{})
			wantAllowed(t, path, err, want)

			if _, _, err := h.asRoot("s1").Variable(t.Context(), path, nil, api.QueryOptions{}); (err == nil) != want {
				t.Errorf("reading %s: got %v", path, err)
			}
		}
	})
}
