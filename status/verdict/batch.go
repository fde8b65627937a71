package verdict

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// judgeBatch corrects what the counts of a batch or sysbatch job show.
func (s *survey) judgeBatch(v *state.Verdict, code state.VerdictCode, reason string) (state.VerdictCode, string) {
	t, failure := v.Total, s.sysbatchFailure()
	onlyUnknownLeft := t.Unknown > 0 && t.Complete+t.Unknown == t.Wanted
	failed := code == state.VerdictAllocsFailed || code == state.VerdictNotReady

	switch {
	case failure != "" && t.Starting+t.Running > 0: // the CLI has read the allocations before the job ended
		return state.VerdictInProgress, ""
	case failure != "" && t.Failed == 0:
		return state.VerdictInterrupted, failure
	case failure != "":
		return state.VerdictAllocsFailed, ""
	case s.sysbatchUnfinished() && (code == state.VerdictSucceeded || onlyUnknownLeft):
		return state.VerdictAwaitingNodes, ""
	case failed && slices.ContainsFunc(v.Allocations, s.willBeRescheduled):
		return state.VerdictInProgress, ""
	}
	return code, reason
}

// willBeRescheduled reports whether an allocation has failed and gets another attempt. Unlimited attempts do not count,
// because waiting for them might never finish.
func (s *survey) willBeRescheduled(x state.VerdictAlloc) bool {
	return x.State == AllocFailed && !s.Job.Group(x.TaskGroup).ReschedulePolicy.Unlimited && s.Reschedules(x.ID)
}

// sysbatchFailure returns the condition of a sysbatch job that has failed, or "". The counts may not show the failure,
// because the job's target nodes omit those that it has lost.
func (s *survey) sysbatchFailure() string {
	if s.Job.Type != state.JobTypeSysBatch || s.Job.Stop || s.Condition.Code != state.JobHasFailed {
		return ""
	}
	return s.Condition.Summary
}

// sysbatchUnfinished reports whether a sysbatch job waits for a node on which it has started.
func (s *survey) sysbatchUnfinished() bool {
	if s.Job.Type != state.JobTypeSysBatch || s.Job.Stop || s.Status == state.JobStatusDead {
		return false
	}

	// A job is also pending if no node matches, or if an ineligible node has run only an older version.
	finished := map[string]bool{}
	for _, x := range s.slots {
		finished[x.Name] = x.finished()
	}
	return slices.ContainsFunc(s.Allocs, func(x Alloc) bool {
		return x.JobVersion == s.Job.Version && !finished[x.Name]
	})
}
