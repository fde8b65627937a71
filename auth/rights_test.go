package auth

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestLaterPolicyCannotLiftADenial(t *testing.T) {
	if rights(namespacePolicy("a", "deny"), namespacePolicy("a", "write")).Allows(api.CapReadJob, "a") {
		t.Error("the namespace is readable")
	}
}

func TestReadingImpliesNothingElse(t *testing.T) {
	for _, semantics := range []string{"", state.SemanticsNomad} {
		p := variablePolicy("*", state.VariableDeny)
		p.Namespaces[0].Access, p.Semantics, p.WrittenAtLevel = "read", semantics, state.MaxLevel

		for _, c := range []api.Capability{api.CapScaleJob, api.CapReadLogs, api.CapVolumeWrite, api.CapVariables} {
			if rights(p).Somewhere(c) {
				t.Errorf("semantics %q: the policy grants %s", semantics, c)
			}
		}
	}
}

func TestMountChecks(t *testing.T) {
	imported := namespacePolicy("shop", "write")
	imported.Semantics = state.SemanticsNomad

	for name, tt := range map[string]struct {
		rights                *Rights
		restricts, needsGrant bool
	}{
		"Drover's semantics": {rights(namespacePolicy("shop", "read")), true, false},
		"Nomad's semantics":  {rights(imported), false, true},
		"both":               {rights(imported, mountPolicy("db", "deny")), true, true},
	} {
		for _, namespace := range []string{"shop", "other"} {
			restricts, needsGrant := tt.rights.MountChecks(namespace)
			if restricts != tt.restricts || needsGrant != tt.needsGrant {
				t.Errorf("%s, in %s: got %t, %t", name, namespace, restricts, needsGrant)
			}
		}
	}
}
