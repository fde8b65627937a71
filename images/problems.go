package images

import (
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// maxUpdateWarnings limits the jobs that are reported as not updated.
const maxUpdateWarnings = 20

// Problems reports the registry logins that cannot be decrypted, and warns of the jobs that set newer_images = "auto"
// and cannot be updated. It covers the visible namespaces.
func Problems(
	snap *state.Snapshot, date int64, visible func(namespace string) bool,
) (problems, warnings []state.Problem) {
	for l := range snap.RegistryLogins("*") {
		if visible(l.Namespace) && snap.DataKey(l.DataKey) == nil {
			problems = append(problems, lockedLoginProblem(l))
		}
	}

	for j := range snap.Jobs() {
		if !j.UpdatesImages() || !visible(j.Namespace) || len(warnings) == maxUpdateWarnings {
			continue
		}
		if why := UpdateObstacle(snap, j, date); why != "" {
			warnings = append(warnings, state.Problem{
				Kind: state.ProblemRegistry, Subject: status.JobSubject(j),
				What: "job is not updated automatically", Why: why,
			})
		}
	}
	return problems, warnings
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
