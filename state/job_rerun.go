package state

import (
	"fmt"
	"slices"
)

// RunAgain runs a job again that has finished: what has ended no longer counts. The result is a RegisterJobResult.
type RunAgain struct {
	RequestID      string
	Namespace      string
	JobID          string
	JobModifyIndex uint64 // of the job that the caller saw
	Time           int64
}

func (c RunAgain) info() commandInfo {
	return commandInfo{
		kind: "RunAgain", level: 3, at: c.Time, request: c.RequestID, object: "job " + c.Namespace + "/" + c.JobID,
	}
}

func (c RunAgain) apply(t *tx) (any, error) {
	old := t.next.Job(c.Namespace, c.JobID)
	switch {
	case old == nil:
		return nil, fmt.Errorf("run job %q in namespace %q again: %w", c.JobID, c.Namespace, ErrNotFound)
	case old.JobModifyIndex != c.JobModifyIndex:
		return nil, fmt.Errorf("run job %q again: it has changed: %w", c.JobID, ErrIndexMismatch)
	}
	if err := t.mayRegister(old); err != nil {
		return nil, err
	}
	j := *old
	j.Stop, j.Purge = false, false
	j.JobModifyIndex = t.index
	j.Runs = t.runsOf(old, old)
	if j.hasDependencies() {
		j.StartIndex = t.index
	}
	t.putJob(&j)
	t.forgetEnded(&j)
	return registered(&j, false), nil
}

// forgetEnded has allocations that have ended count no more: others follow them at once.
func (t *tx) forgetEnded(j *Job) {
	for _, ended := range slices.Collect(t.next.AllocsByJob(j.Namespace, j.ID)) {
		if ended.TerminalClient() && !ended.TerminalDesired() {
			a := *ended
			a.DesiredStatus = DesiredStop
			a.DesiredDescription = "the job runs again"
			t.putAlloc(&a)
		}
	}
}

// tryAgain registers what a user registers again after its roll-out has failed or was cancelled: as a new version,
// which waits for no delay that the failures have led to.
func (t *tx) tryAgain(old, spec *Job) RegisterJobResult {
	j := *spec
	what := "was " + RolloutCancelled
	if old.Rollout.Status == RolloutFailed {
		what = RolloutFailed
	}
	j.Reason = fmt.Sprintf("version %d %s and is tried again", old.Version, what)
	result := t.registerVersion(old, &j, false)
	t.forgetEnded(&j)
	return result
}
