package stacksource

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/verdict"
)

// Result is the outcome of a source's last run.
type Result string

// Values of Result.
const (
	Waiting   Result = "waiting"   // there has been no run yet, or its plan is not confirmed
	Rejected  Result = "rejected"  // apply refused the commit, which changed no job
	Deploying Result = "deploying" // the jobs are stored, and some are not healthy yet
	Deployed  Result = "deployed"
	Failed    Result = "failed"   // a deployment failed, or apply failed after it had stored the jobs
	Replaced  Result = "replaced" // a user changed a job during its deployment, or deleted the stack
)

// Status is the derived state of a source.
type Status struct {
	Commit string // of the last run; "" if there is none
	Result Result
	Reason string   // explains the Result; with Deployed, it names a job that has crashed since
	Drift  []string // see Drift
}

// Short abbreviates a commit ID.
func Short(commit string) string { return commit[:min(7, len(commit))] }

// failureGrace is how long a source may fail before that is a problem.
const failureGrace = 10 * time.Minute

// RunFailed reports whether apply has rejected the last commit, or has ended with an error.
func RunFailed(src *state.StackSource) bool {
	run := src.LastRun
	return run != nil && src.Paused != state.SourcePausedByPlan && (!run.Applied || run.Error != "")
}

// KeepsFailing reports whether the leader has retried a source for too long at the cluster time now.
func KeepsFailing(src *state.StackSource, now int64) bool {
	return src.Failure != nil && now-src.Failure.Since >= int64(failureGrace)
}

// StatusOf returns the status of a source at the cluster time now.
func StatusOf(snap *state.Snapshot, src *state.StackSource, now int64, explain verdict.Explainer) Status {
	run := src.LastRun
	if run == nil {
		return Status{Result: Waiting}
	}

	s := Status{Commit: run.Commit, Result: Deployed, Reason: run.Error, Drift: Drift(snap, src)}
	switch {
	case src.Paused == state.SourcePausedByPlan:
		s.Result = Waiting
	case !run.Applied:
		s.Result = Rejected
	case run.Error != "":
		s.Result = Failed
	default:
		// The job with the worst result decides.
		severity := map[Result]int{Deployed: 0, Deploying: 1, Replaced: 2, Failed: 3}
		for _, m := range members(snap, src) {
			if result, reason := m.result(snap, now, explain); severity[result] > severity[s.Result] {
				s.Result, s.Reason = result, fmt.Sprintf("job %q: %s", m.id, reason)
			} else if s.Reason == "" && m.crashes(snap) {
				s.Reason = fmt.Sprintf("job %q keeps crashing", m.id)
			}
		}
	}
	return s
}

// result returns the outcome of the version that the commit has applied. Faults after its deployment do not count.
func (m *member) result(snap *state.Snapshot, now int64, explain verdict.Explainer) (Result, string) {
	if m.applied == nil {
		return Replaced, "it was deleted"
	}

	r, j := m.applied.Rollout, m.current
	switch {
	case r.Failed():
		return Failed, r.Description
	case r != nil && (r.Status == state.RolloutSuccessful || r.Proven):
		return Deployed, ""
	case m.change != "" && r != nil:
		return Replaced, "it " + m.change + " during its deployment"
	case m.change != "", j == nil, j.StartsRuns():
		return Deployed, ""
	}

	switch v := verdict.Of(snap, j, now, explain, verdict.Query{Goal: verdict.Verified}); v.Code {
	case state.VerdictSucceeded:
		return Deployed, ""
	case state.VerdictFailed, state.VerdictAllocsFailed, state.VerdictNotReady, state.VerdictInterrupted:
		return Failed, v.Reason
	default:
		if m.crashes(snap) { // the deployment fails only at its deadline
			return Failed, "it keeps crashing"
		}
		return Deploying, v.Reason
	}
}

// crashLoopRestarts exceeds the restarts of a task that only waits briefly for another.
const crashLoopRestarts = 3

// crashes reports whether a job that has not drifted is in a crash loop. It may have a newer image by now.
func (m *member) crashes(snap *state.Snapshot) bool {
	if m.current == nil || m.change != "" {
		return false
	}

	for a := range snap.AllocsByJob(m.current.Namespace, m.id) {
		isCurrent := a.JobVersion == m.current.Version && !a.TerminalClient()
		if isCurrent && a.TaskStates.Restarts() >= crashLoopRestarts &&
			status.FaultOf(a) == state.AllocTaskFailed {
			return true
		}
	}
	return false
}

// CommitOf returns the commit that created a version of a job, or "" if none did or the stack no longer records it.
func CommitOf(snap *state.Snapshot, j *state.Job, version uint64) string {
	k, v := snap.Stack(j.Namespace, j.Stack), snap.JobVersion(j.Namespace, j.ID, version)
	if k == nil || v == nil {
		return ""
	}

	for _, applied := range k.Versions {
		if applied.Time == v.SubmitTime {
			return applied.Commit
		}
	}
	return ""
}
