package state

import (
	"errors"
	"fmt"
	"slices"
)

// RunAgain reruns a finished job by replacing its terminal allocations. The result is a RegisterJobResult.
type RunAgain struct {
	RequestID      string
	Namespace      string
	JobID          string
	JobModifyIndex uint64 // expected JobModifyIndex of the job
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
		return nil, fmt.Errorf("run job %q again: the job was modified concurrently: %w", c.JobID, ErrIndexMismatch)
	}
	if err := errors.Join(t.next.checkNotOneOff(old), t.checkRegister(old)); err != nil {
		return nil, err
	}
	if (old.Rollout.AwaitsBefore() || old.Rollout.AwaitsSnapshots()) && old.Rollout.Ended() {
		source := t.next.Submission(old.Namespace, old.ID, old.Version)
		res := t.retryVersion(old, old)
		t.putSubmission(res, source)
		return res, nil
	}
	return registerResult(t.runAgain(old), false), nil
}

// runAgain starts a job, frees the slots that have finished, and returns the new row.
func (t *tx) runAgain(old *Job) *Job {
	j := *old
	j.Stop, j.Purge, j.ReplacedBy = false, false, nil
	j.Hold = old.holdAfterStart()
	j.PurgeIndex = t.purgeIndex(old)
	j.JobModifyIndex = t.index
	j.Runs = t.nextRuns(old, old)
	if j.hasDependencies() {
		j.StartIndex = t.index
	}
	t.putJob(&j)
	t.releaseTerminalAllocs(&j, false)
	return &j
}

// releaseTerminalAllocs marks the job's terminal allocations as stopped, so that they are replaced immediately.
func (t *tx) releaseTerminalAllocs(j *Job, keepCompleted bool) {
	for _, old := range slices.Collect(t.next.AllocsByJob(j.Namespace, j.ID)) {
		kept := keepCompleted && old.ClientStatus == ClientComplete && t.next.Exited(old)
		if old.TerminalClient() && !old.TerminalDesired() && !kept {
			t.release(*old)
		}
	}
}

// retryVersion registers a specification again after its rollout failed or was cancelled. The new version does not wait
// for the reschedule delays of earlier failures. The reason is stored, so its wording must not change.
func (t *tx) retryVersion(old, spec *Job) RegisterJobResult {
	j := *spec
	outcome := "was " + RolloutCancelled
	if old.Rollout.Status == RolloutFailed {
		outcome = RolloutFailed
	}
	j.Reason = fmt.Sprintf("version %d %s and is tried again", old.Version, outcome)
	result := t.registerVersion(old, &j, false, "")
	t.releaseTerminalAllocs(&j, true)
	return result
}
