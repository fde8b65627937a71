package apiserver

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestOnlySubmittersCompareVariables(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		stored := map[string]string{"same": "1", "other": "2", "unused": "3"}
		if _, err := h.asRoot("s1").PutVariable(ctx, "app/db", stored, nil, w); err != nil {
			t.Fatal(err)
		}

		only := func(action string) []state.VariableRule {
			return []state.VariableRule{{Path: "app/*", Capabilities: []string{action}}}
		}
		for name, rule := range map[string]state.NamespaceRule{
			"writer": {Name: "default", Access: state.AccessRead, Variables: only(state.VariableWrite)},
			"denied": {Name: "default", Access: state.AccessWrite, Variables: only(state.VariableDeny)},
		} {
			h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: name, Namespaces: []state.NamespaceRule{rule}}})
			h.token(name)
		}
		h.token("deployer")

		items := map[string]string{"same": "1", "other": "x", "new": "4"}
		for _, token := range []string{"viewer", "elsewhere", "writer", "denied", "deployer"} {
			_, err := h.as("s1", token).CompareVariable(ctx, "app/db", items, w)
			wantCode(t, err, api.CodeForbidden)
		}

		if _, err := h.as("s1", "deployer").CompareVariable(ctx, "compose/shop/db", items, w); err != nil {
			t.Errorf("the variable of a project: %v", err)
		}

		for path, want := range map[string]string{"app/db": "1 [other same unused] [other]", "app/new": "0 [] []"} {
			c, err := h.as("s1", "developer").CompareVariable(ctx, path, items, w)
			if err != nil || fmt.Sprint(c.Version, c.Names, c.Changed) != want {
				t.Errorf("%s: got %+v (%v), want %s", path, c, err, want)
			}
		}
	})
}
