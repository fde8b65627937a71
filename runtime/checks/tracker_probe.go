package checks

import (
	"time"

	"github.com/drover-io/drover/state"
)

// SetProbe applies the rules of Kubernetes if p is not nil: only its thresholds change the status, without warnings or
// flap damping. Times are then measured from the end of the initial delay.
func (t *Tracker) SetProbe(p *state.Probe) { t.probe = p }

// observeProbe counts a result. A pending one, from a probe that could not be run, does not count.
func (t *Tracker) observeProbe(status string, age time.Duration) {
	// Until its first success, a task gets a whole interval for each failure, however often it is probed.
	tooSoon := !t.responded && age/t.probe.Interval == t.lastFailure/t.probe.Interval

	switch {
	case status == state.CheckPassing:
		t.successes++
		t.failures, t.responded = 0, true
		if t.successes >= t.probe.SuccessThreshold {
			t.status, t.decided = state.CheckPassing, true
		}
	case status != state.CheckPending && !tooSoon && !t.inStartPeriod():
		t.failures++
		t.successes, t.lastFailure = 0, age
		if t.failures >= t.probe.FailureThreshold {
			t.status, t.decided = state.CheckCritical, true
		}
	}
}

// inStartPeriod reports whether the latest probe was within the start period, which the first success ends.
func (t *Tracker) inStartPeriod() bool { return !t.responded && t.age < t.probe.StartPeriod }

// awaitsStart reports whether traffic waits for the probe's first success, which is then tried more often.
func (t *Tracker) awaitsStart() bool {
	return t.probe.Kind != state.ProbeLiveness && !t.responded && !t.decided
}
