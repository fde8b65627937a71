package auth

import (
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestWhoReadsPasswords(t *testing.T) {
	storedAt := func(level int, semantics string, capabilities ...string) *state.ACLPolicy {
		p := namespacePolicy("a", state.AccessRead, capabilities...)
		p.CreateIndex, p.WrittenAtLevel, p.Semantics = 1, level, semantics
		return p
	}
	for p, want := range map[*state.ACLPolicy]bool{
		builtIn("monitor"): false, builtIn("viewer"): false, builtIn(state.PolicyCI): true, builtIn("operator"): true,
		storedAt(feature.HiddenPasswords, ""):                   false,
		storedAt(feature.HiddenPasswords, "", "read-passwords"): true,
		storedAt(feature.HiddenPasswords, state.SemanticsNomad): true,
		storedAt(feature.HiddenPasswords-1, ""):                 true,
	} {
		if r := RightsOf(p); r.ReadsPasswords("a") != want || r.ReadsNoPasswords() == want {
			t.Errorf("%+v: want %t", p, want)
		}
	}
}
