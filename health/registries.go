package health

import (
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// checkRegistryLogins reports logins that cannot be decrypted.
func (o *overview) checkRegistryLogins() {
	for l := range o.snap.RegistryLogins("*") {
		if o.visible(l.Namespace) && o.snap.DataKey(l.DataKey) == nil {
			o.add(lockedLoginProblem(l))
		}
	}
}

func lockedLoginProblem(l *state.RegistryLogin) state.Problem {
	login := "registry login --password-stdin --username " + wording.ShellQuote(l.Username)
	return state.Problem{
		Kind: state.ProblemRegistry, Subject: state.Subject{Type: "namespace", ID: l.Namespace, Name: l.Namespace},
		What: "the login for registry " + l.Host + " cannot be decrypted",
		Why: "It was restored from another cluster's snapshot without the recovery code, so private images cannot " +
			"be pulled.",
		Suggestions: []state.Suggested{{Text: "Log in again", Command: wording.Command(login, l.Namespace, l.Host)}},
	}
}
