package verdict

import "github.com/drover-io/drover/state"

// OfDeployment returns the verdict on a deployment. It is empty if r is nil.
func OfDeployment(r *state.Rollout) state.DeploymentVerdict {
	if r == nil {
		return state.DeploymentVerdict{}
	}

	v := state.DeploymentVerdict{Code: deploymentCode(r), Reason: r.Description}
	switch {
	case v.Code == state.VerdictRecovered:
		v.Reason += "; all allocations became healthy later"
	case r.Status == state.RolloutRunning && hasHealthyCanaries(r): // a user can promote one group before the others
		v.Reason = "the canaries are healthy and are waiting for promotion"
	case v.Reason == "":
		v.Reason = ofSnapshots(r)
	}
	return v
}

func deploymentCode(r *state.Rollout) state.VerdictCode {
	switch r.Status {
	case state.RolloutPaused:
		return state.VerdictPaused
	case state.RolloutSuccessful:
		return state.VerdictSucceeded
	case state.RolloutCancelled:
		return state.VerdictCancelled
	case state.RolloutFailed:
		return failureCode(r)
	}

	for _, g := range r.Groups {
		if g.Canarying() && !g.Ready {
			return state.VerdictInProgress
		}
	}
	if hasHealthyCanaries(r) {
		return state.VerdictAwaitingPromotion
	}
	return state.VerdictInProgress
}

// failureCode distinguishes the three situations that are stored with the status failed.
func failureCode(r *state.Rollout) state.VerdictCode {
	switch {
	case r.Proven:
		return state.VerdictRecovered
	case r.Overdue:
		return state.VerdictOverdue
	}
	return state.VerdictFailed
}

// hasHealthyCanaries reports whether any group awaits promotion.
func hasHealthyCanaries(r *state.Rollout) bool {
	for _, g := range r.Groups {
		if g.Ready {
			return true
		}
	}
	return false
}
