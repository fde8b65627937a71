package health

import (
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// Standings returns a function that computes the summary status of a job.
func (in Input) Standings() func(j *state.Job) state.Standing {
	return newOverview(in).jobStatus
}

func (o *overview) jobStatus(j *state.Job) state.Standing {
	switch {
	case j.Stop:
		return state.StandingStopped
	case j.StartsRuns() && status.OfJob(o.snap, j).Code == state.JobRunFailing:
		return state.StandingFailing
	case j.StartsRuns():
		return state.StandingScheduled
	}
	byRollout := o.rolloutStatus(j)
	if _, settled := o.allReady(j); settled || byRollout == state.StandingFailing {
		return byRollout
	}
	counts := o.countAllocs(j)
	return counts.jobStatus(j, byRollout, o.isLatestRun(j))
}

// jobStatus derives a job's status from its allocations. byRollout is the status derived from its deployment.
func (counts *jobCounts) jobStatus(j *state.Job, byRollout state.Standing, latestRun bool) state.Standing {
	unhealthy := counts.unhealthy()+counts.canaries > 0
	switch {
	case j.Blocked != nil && len(j.Blocked.Groups) > 0:
		return state.StandingUnplaced
	case unhealthy && latestRun, len(counts.stuck) > 0:
		return state.StandingFailing
	case counts.slots[condUnreachable] > 0:
		return state.StandingMissing
	case byRollout != state.StandingRunning:
		return byRollout
	case counts.wanted > counts.ready && !unhealthy:
		return state.StandingStarting
	case counts.ready > 0, j.HasSleepingGroup():
		return state.StandingRunning
	}
	return state.StandingComplete
}

// rolloutStatus derives a job's status from its deployment alone.
func (o *overview) rolloutStatus(j *state.Job) state.Standing {
	switch r, code := j.Rollout, o.deploymentCode(j); {
	case code == state.JobDeploymentFailed:
		return state.StandingFailing
	case r == nil || r.Ended():
		return state.StandingRunning
	case code == state.JobAwaitsPromotion:
		return state.StandingPromote
	}
	return state.StandingRollout
}
