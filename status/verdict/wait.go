package verdict

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// judgeWait returns the code for the goals of `drover job wait`, and the reason if the counts do not say it.
func (s *survey) judgeWait(v *state.Verdict) (state.VerdictCode, string) {
	mustRun := s.Goal != Dead && s.Goal != Stopped
	switch failure := s.sysbatchFailure(); {
	case mustRun && s.Job.Stop:
		return state.VerdictCancelled, jobStopped
	case mustRun && failure != "":
		return state.VerdictFailed, failure
	case s.reached(v):
		return state.VerdictSucceeded, ""
	}
	return state.VerdictInProgress, ""
}

// reached reports whether the job is in the state that the goal names.
func (s *survey) reached(v *state.Verdict) bool {
	t := v.Total
	if s.sysbatchUnfinished() && (t.Running == 0 || s.Goal == Complete) {
		return false
	}

	switch s.Goal {
	case Running:
		return t.Running+t.Stabilizing+t.Complete+t.Queued >= t.Wanted
	case Complete:
		return t.Complete >= t.Wanted
	case Healthy:
		return s.isHealthy(v)
	}

	if slices.ContainsFunc(s.Allocs, func(x Alloc) bool { return !x.terminal() }) {
		return false
	}
	if s.Job.Stop || s.Goal == Stopped {
		return s.Job.Stop
	}
	batchEnded := s.batch && t.Complete+t.Failed >= t.Wanted && t.Missing == 0
	return t.Complete == t.Wanted || batchEnded || s.sysbatchFailure() != ""
}

func (s *survey) isHealthy(v *state.Verdict) bool {
	t := v.Total
	if t.Wanted > 0 && s.awaitsAcceptance() {
		return false
	}

	batchWorks := s.batch && t.Running+t.Complete+t.Queued >= t.Wanted && t.Failed+t.Stopping == 0
	return batchWorks || outcomeOf(s.Job, v.Groups) == outcomeReady
}

// awaitsAcceptance reports whether the leader has yet to accept the version. It may still do so after a failed
// deployment. A deployment that waits for a user cannot succeed, so its allocations decide.
func (s *survey) awaitsAcceptance() bool {
	r := s.Job.Rollout
	if r == nil || r.Ended() {
		return r.Failed()
	}

	awaitsUser := r.Status == state.RolloutPaused || hasHealthyCanaries(r)
	return !awaitsUser || slices.ContainsFunc(s.Allocs, func(x Alloc) bool { return x.OnProbation })
}
