package state

import (
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// causeAfterStop returns the Cause that a job has once it is stopped. It changes only for a run.
func (s *Snapshot) causeAfterStop(j *Job, replaced bool) cause.Code {
	if j.IdentityID() == j.ID || j.Purge || s.meta.Level < feature.RunOutcomes {
		return j.Cause
	}

	switch {
	case j.Stop && !replaced && j.Cause == cause.RunReplaced:
		return cause.RunDismissed
	case j.Stop:
		return j.Cause
	case replaced:
		return cause.RunReplaced
	case s.JobStatus(j) == JobStatusDead:
		return cause.RunDismissed
	}
	return ""
}

// isExpired reports whether a finished job is stored beyond its retention period, to show its outcome. It then no
// longer prevents the same work from running again.
func (t *tx) isExpired(j *Job) bool {
	finished := t.next.JobFinished(j)
	return t.next.meta.Level >= feature.RunOutcomes && finished != 0 && t.now >= finished+int64(j.Kept())
}

// isExpiredFailure reports whether a batch job is stored only because it has failed.
func (t *tx) isExpiredFailure(j *Job) bool {
	if j.Stays() || j.KeptByStack() || !t.isExpired(j) {
		return false
	}

	failed := 0
	for _, p := range t.next.Progress(j) {
		failed += p.Failed
	}
	return failed > 0 && len(t.next.Dispensable([]JobKey{{j.Namespace, j.ID}})) > 0
}
