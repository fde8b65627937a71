package sched

import (
	"sync"

	"github.com/drover-io/drover/state"
)

// Standings returns what says how jobs of a snapshot stand. It agrees with Overview, and reads the allocations of a job
// only where something may be wrong.
func Standings(snap *state.Snapshot, now int64) func(j *state.Job) state.Standing {
	o := newOverview(snap, now)
	runs := sync.OnceFunc(o.findNewestRuns) // only where there are runs
	return func(j *state.Job) state.Standing {
		if j.ParentID != "" {
			runs()
		}
		return o.standing(j)
	}
}

func (o *overview) standing(j *state.Job) state.Standing {
	switch {
	case j.Stop:
		return state.StandingStopped
	case j.StartsRuns():
		return state.StandingScheduled
	}
	change := o.rolloutStanding(j)
	if _, settled := o.settled(j); settled || change == state.StandingFailing {
		return change
	}
	s := o.headcount(j)
	return s.standing(j, change, o.isNews(j))
}

// standing is how a job stands by its allocations. change is how it stands by its deployment.
func (s *headcount) standing(j *state.Job, change state.Standing, news bool) state.Standing {
	troubled := s.troubled()+s.canaries > 0
	switch {
	case j.Blocked != nil && len(j.Blocked.Groups) > 0:
		return state.StandingUnplaced
	case troubled && news, len(s.stuck) > 0:
		return state.StandingFailing
	case s.slots[condUnreachable] > 0:
		return state.StandingMissing
	case change != state.StandingRunning:
		return change
	case s.wanted > s.ready && !troubled:
		return state.StandingStarting
	case s.ready > 0:
		return state.StandingRunning
	}
	return state.StandingComplete
}

// rolloutStanding is how a job stands by its deployment alone.
func (o *overview) rolloutStanding(j *state.Job) state.Standing {
	switch r := j.Rollout; {
	case o.rolloutFailed(j):
		return state.StandingFailing
	case r == nil || r.Ended():
		return state.StandingRunning
	case awaitsUser(r):
		return state.StandingPromote
	}
	return state.StandingRollout
}

// findNewestRuns notes the last run of each job that starts some: only that is news.
func (o *overview) findNewestRuns() {
	for j := range o.snap.Jobs() {
		if j.ParentID != "" {
			parent := state.JobKey{Namespace: j.Namespace, ID: j.ParentID}
			o.newestRun[parent] = max(o.newestRun[parent], j.CreateIndex)
		}
	}
}
