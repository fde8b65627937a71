package health

import (
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// checkRegistryLogins reports logins that cannot be decrypted, and warns if a node receives none.
func (o *overview) checkRegistryLogins() {
	hasLogins := false
	for l := range o.snap.RegistryLogins("*") {
		if !o.visible(l.Namespace) {
			continue
		}
		hasLogins = true
		if o.snap.DataKey(l.DataKey) == nil {
			o.add(lockedLoginProblem(l))
		}
	}
	if !hasLogins {
		return
	}

	if old := o.agentsBelow(feature.RegistryLogins); len(old) > 0 {
		o.warn(state.Problem{
			Kind: state.ProblemRegistry, Subject: nodeSubject(old[0]), What: "node cannot use registry logins",
			Why: "Older agents pull without them, so they get images of those registries only if no other node " +
				"fits. Upgrade this agent.",
		})
	}
}

func lockedLoginProblem(l *state.RegistryLogin) state.Problem {
	login := "registry login --password-stdin --username " + suggest.Quote(l.Username)
	return state.Problem{
		Kind: state.ProblemRegistry, Subject: state.Subject{Type: "namespace", ID: l.Namespace, Name: l.Namespace},
		What: "the login for registry " + l.Host + " cannot be decrypted",
		Why: "It was restored from another cluster's snapshot without the recovery code, so private images cannot " +
			"be pulled.",
		Suggestions: []state.Suggested{{Text: "Log in again", Command: suggest.Command(login, l.Namespace, l.Host)}},
	}
}
