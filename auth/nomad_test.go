package auth

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestSemantics evaluates one policy with both semantics, in the points in which they differ.
func TestSemantics(t *testing.T) {
	rule := func(path, capability string) []state.VariableRule {
		return []state.VariableRule{{Path: path, Capabilities: []string{capability}}}
	}
	for semantics, want := range map[string]bool{"": true, state.SemanticsNomad: false} {
		r := RightsOf(&state.ACLPolicy{Semantics: semantics, Namespaces: []state.NamespaceRule{
			{Name: "*prod", Access: "write"},
			{Name: "shop*", Access: "scale"},
			{Name: "a", Variables: rule("*", "read")},
			{Name: "*", Variables: rule("private/*", "write")},
		}})
		_, needsGrant := r.MountChecks("prod")

		for name, got := range map[string]bool{
			"a tie goes to the first pattern": r.Allows(api.CapSubmitJob, "shop-prod"),
			"scale lists jobs":                r.Allows(api.CapListJobs, "shop"),
			"the namespace is matched first":  r.Variable("a", "private/x", "read"),
			"write lists variables":           r.Variable("b", "private/x", "list"),
			"volumes need no rule":            !needsGrant,
		} {
			if got != want {
				t.Errorf("semantics %q: %s: got %t", semantics, name, got)
			}
		}
	}
}

func TestMountsWithMixedSemantics(t *testing.T) {
	imported := namespacePolicy("*", "write")
	imported.Semantics = state.SemanticsNomad
	for access, want := range map[string]bool{"read": true, "write": false} {
		if _, got := RightsOf(imported, namespacePolicy("*", access)).MountChecks("shop"); got != want {
			t.Errorf("with a second policy that can %s: volumes need a rule: %t", access, got)
		}
	}
}

func TestReadFSIncludesLogsInNewPolicies(t *testing.T) {
	for level, want := range map[int]bool{0: false, 5: true} {
		r := RightsOf(&state.ACLPolicy{WrittenAtLevel: level,
			Namespaces: []state.NamespaceRule{{Name: "*", Capabilities: []string{"read-fs"}}}})
		if got := r.Allows(api.CapReadLogs, "shop"); got != want {
			t.Errorf("written at level %d: got %t", level, got)
		}
	}
}
