package apiserver

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestOtherNamespacesAreRedacted(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		const ns = api.DefaultNamespace
		a := h.place("payroll", "c1")
		for token, want := range map[string]bool{"viewer": true, "elsewhere": false} {
			c := h.newCall("s1", Caller{Token: token}, "node.why c1")
			plan := &state.PlanView{Preemptions: []state.PreemptedCopy{{Namespace: ns, JobID: a.JobID, Name: a.Name}}}
			drain := &state.DrainPlan{NodeID: "c1", Allocs: []state.DrainStep{{Namespace: ns, Name: a.Name}}}
			node := &state.NodeExplanation{NodeID: "c1", Groups: []state.NodeFit{{Namespace: ns, Here: 1}},
				Blocked: []state.NodeFit{{Namespace: ns}}}
			stats := &api.MachineStats{Allocs: map[string]api.AllocStats{a.ID: {}, "payroll-purged": {}}}
			volume := c.grant.visibleVolume(&state.Volume{CSI: &state.CSIVolume{PluginNamespace: ns}})
			c.redactPlan(plan)
			c.redactDrainPlan(drain)
			c.redactNodeExplanation(node)
			c.redactStats(stats)

			for _, response := range []any{plan, drain, node, stats, volume} {
				data, err := json.Marshal(response)
				has := func(text string) bool { return strings.Contains(string(data), text) }
				if shown := has(ns) || has(a.JobID) || has(a.ID); err != nil || shown != want {
					t.Errorf("%s gets the %T %s, %v", token, response, data, err)
				}
			}
		}
	})
}

func TestWritingAVariableDoesNotRevealIt(t *testing.T) {
	for token, want := range map[string]bool{"management": true, "developer": false} {
		runSecure(t, func(t *testing.T, h *testCluster) {
			ctx, client := t.Context(), h.as("s1", token)
			put := func(query, body string) string {
				res, data := h.raw("s1:4646", http.MethodPut, "/v1/var/db"+query,
					http.Header{"X-Nomad-Token": {token}}, []byte(body))
				if res.StatusCode != http.StatusOK {
					t.Fatalf("%s: %s", res.Status, data)
				}
				return string(data)
			}
			put("", `{"Items":{"password":"hunter2"}}`)
			replaced := put("", `{"Items":{"user":"ann"}}`)
			reverted, err := client.RevertVariable(ctx, "db", nil, api.WriteOptions{})
			if err != nil {
				t.Fatal(err)
			}

			guess := api.VariablePatch{Set: map[string]string{"password": "hunter2"}}
			h.check(errOf(client.PatchVariable(ctx, "db", guess, nil, api.WriteOptions{})))
			patched := h.current().Variable("default", "db")
			locked := put("?lock-acquire=true", `{"Lock":{}}`)
			snap, read := h.current(), h.newCall("s1", Caller{Token: token}, "variable.read db")

			for name, revealed := range map[string]bool{
				"the dropped items":            strings.Contains(replaced, "password"),
				"the reverted items":           len(reverted.Items) > 0,
				"that a patch changes nothing": patched.Version == 3,
				"the locked items":             strings.Contains(locked, "hunter2"),
				"the lock's ID":                read.lockView(snap, snap.Variable("default", "db"), "").ID != "",
				"when it changes":              !watchVariable(read).changed(snap, snap.Index()),
			} {
				if revealed != want {
					t.Errorf("%s learns %s: %t", token, name, revealed)
				}
			}
		})
	}
}

func TestTaskThatListsVariablesGetsNoItems(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		items := map[string]string{"password": "hunter2"}
		h.check(errOf(h.as("s1", "management").PutVariable(t.Context(), "db", items, nil, api.WriteOptions{})))
		a := h.place("web", "c1")

		for capability, want := range map[string]int{state.VariableRead: 1, state.VariableList: 0} {
			p := granting("default")
			p.JobACL, p.WrittenAtLevel = &state.JobACL{Namespace: "default"}, state.MaxLevel
			p.Namespaces[0].Variables = []state.VariableRule{{Path: "*", Capabilities: []string{capability}}}
			h.must(state.PutACLPolicy{Policy: p})

			got, err := h.asNode("s1", "c1").NodeVariables(t.Context(),
				&api.VariablesRequest{NodeID: "c1", AllocID: a.ID, Task: "server", Below: true})
			if err != nil || len(got.Variables) != 1 || len(got.Variables[0].Items) != want {
				t.Errorf("%s: got %+v, %v", capability, got, err)
			}
		}
	})
}

func TestCachedListIsNotSharedWithLimitedCallers(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.place("payroll", "c1")
		for _, token := range []string{"management", "elsewhere"} {
			_, data := h.raw("s1:4646", http.MethodGet, "/v1/jobs?namespace=*",
				http.Header{"X-Nomad-Token": {token}}, nil)
			if strings.Contains(string(data), "payroll") != (token == "management") {
				t.Errorf("%s gets %s", token, data)
			}
		}
	})
}
