package health

import (
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

const (
	// busyGrace is how long the last endpoints of a service may fail their checks without interruption before that is
	// a problem. A task that hangs accepts connections too.
	busyGrace = time.Minute
	// maxBusyWarnings limits the warnings about such endpoints.
	maxBusyWarnings = 20
)

// servingCondition is like condition, but an allocation that keeps its traffic counts as ready during busyGrace.
func (o *overview) servingCondition(a *state.Alloc, counts *jobCounts) allocCondition {
	c := o.condition(a, o.status(a))
	if c != condNotReady || !o.keepsTraffic(a) {
		return c
	}

	counts.busy = append(counts.busy, a)
	if a.Health != state.HealthUnhealthy && o.within(a.ClientModifyTime, busyGrace) {
		return condReady
	}
	return c
}

// warnOfLastEndpoints reports the allocations of a job that receive traffic although they are not ready.
func (o *overview) warnOfLastEndpoints(j *state.Job, counts *jobCounts) {
	if len(counts.busy) == 0 || o.busyJobs == maxBusyWarnings {
		return
	}
	o.busyJobs++

	a := counts.busy[0]
	p := state.Problem{
		Kind: state.ProblemService, Subject: status.JobSubject(j), Since: a.ClientModifyTime, Count: len(counts.busy),
		AllocID: a.ID, What: countPhrase(len(counts.busy), counts.wanted,
			"is slow or flapping, but keeps its traffic", "are slow or flapping, but keep their traffic"),
		Suggestions: []state.Suggested{{
			Text:    "If the application is overloaded, add replicas or workers, or raise the check's timeout",
			Command: allocCommand("checks", a),
		}},
	}
	reason, _ := o.diagnose(a, condNotReady)
	p.Why = "The service has no other endpoints. " + reason
	o.warn(p)
}
