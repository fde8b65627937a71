package verdict

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

const (
	jobStopped  = "the job was stopped"
	allocFailed = "an allocation failed" // the reason of a failed version whose deployment gives none
)

// Verdict returns the verdict on the current version of the job.
func (in *Input) Verdict(q Query) state.Verdict {
	s := newSurvey(in, q)
	v := s.count()
	v.Deployment = OfDeployment(in.Job.Rollout)

	if q.Goal.FollowsChange() {
		v.Code, v.Reason = s.judgeChange(&v)
	} else {
		v.Code, v.Reason = s.judgeWait(&v)
	}
	v.Reason = cmp.Or(v.Reason, Summary(in.Job, v.Total))
	return v
}

// judgeChange returns the code for the goals Deployed and Verified, and the reason if the counts do not say it.
func (s *survey) judgeChange(v *state.Verdict) (state.VerdictCode, string) {
	switch {
	case s.Job.Stop:
		return state.VerdictCancelled, jobStopped
	case s.Job.StartsRuns() && s.Goal == Deployed:
		return state.VerdictSucceeded, "the job has no allocations itself"
	case AwaitsBefore(s.Job):
		return state.VerdictInProgress, "the before_deploy command has not succeeded yet"
	}

	if reason := s.startObstacle(); reason != "" {
		return state.VerdictCannotStart, reason
	}
	code, reason := judgeCounts(s.Job, v, s.Goal)
	if s.batch {
		code, reason = s.judgeBatch(v, code, reason)
	}

	// After a rollback, the allocations of the failed version can still run beside the restored ones.
	if code == state.VerdictSucceeded && s.Job.AutoReverted() && v.Total.Superseded > 0 {
		code = state.VerdictInProgress
	}
	return s.judgeFaults(v, code, reason)
}

// judgeCounts combines the deployment with the counts of the allocations. An update continues while single allocations
// fail, so only its deployment can end it.
func judgeCounts(j *state.Job, v *state.Verdict, goal Goal) (state.VerdictCode, string) {
	r, observed := j.Rollout, outcomeOfChange(j, v)
	update := ReplacesOlderVersion(j)
	active := r != nil && !r.Ended()

	switch {
	case deploymentFails(j, goal):
		return state.VerdictFailed, cmp.Or(r.Description, allocFailed)
	case observed == outcomeBlocked:
		return state.VerdictUnplaced, unplacedReason(j)
	case update && active:
		d := OfDeployment(r)
		if d.Code == state.VerdictAwaitingPromotion {
			return d.Code, d.Reason
		}
		return state.VerdictInProgress, ""
	case observed == outcomeFailed:
		return allocFailure(j, v.Total)
	case observed == outcomeInProgress:
		return state.VerdictInProgress, ""
	case active && awaitsFirstDeployment(j, goal): // the allocations may be between two crashes
		return state.VerdictInProgress, ""
	}
	return state.VerdictSucceeded, ""
}

// deploymentFails reports whether a failed deployment decides the verdict. That of an ordinary new job does not: the
// job has no version to return to, so it succeeds whenever its allocations become ready.
func deploymentFails(j *state.Job, goal Goal) bool {
	r := j.Rollout
	if !r.Failed() {
		return false
	}

	hasOlderVersion := ReplacesOlderVersion(j) || MayRevertPastStop(j)
	neverStarted := r.AwaitsBefore() || r.AwaitsSnapshots()
	gaveUp := FailsFast(j) && !r.Proven
	return hasOlderVersion || r.Overdue || neverStarted || gaveUp || awaitsFirstDeployment(j, goal)
}

// MayRevertPastStop reports whether a failure of the job's deployment brings back a version from before its last stop.
func MayRevertPastStop(j *state.Job) bool {
	reverts := slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool { return g.Update.AutoRevert })
	return j.Rollout != nil && j.Rollout.Restarted && reverts
}

// awaitsFirstDeployment reports whether the deployment decides the verdict even for a new job. Only the leader knows
// how long groups may take one after another, and a running task may yet exit with a failure.
func awaitsFirstDeployment(j *state.Job, goal Goal) bool {
	return goal == Verified || slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		return g.MayComplete() || FollowsOthers(g)
	})
}

func unplacedReason(j *state.Job) string {
	if j.Blocked == nil {
		return ""
	}
	return j.Blocked.Reason
}

// allocFailure returns the code for allocations that have failed while no deployment is replacing a version.
func allocFailure(j *state.Job, total state.VerdictCounts) (state.VerdictCode, string) {
	switch {
	case ReplacesOlderVersion(j) && total.NotReady == 0: // they failed right after the deployment had ended
		return state.VerdictFailed, cmp.Or(j.Rollout.Description, allocFailed)
	case total.Failed == 0:
		return state.VerdictNotReady, ""
	}
	return state.VerdictAllocsFailed, ""
}
