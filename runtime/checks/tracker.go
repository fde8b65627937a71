package checks

import (
	"cmp"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// startupInterval is the longest time between probes until a check passes for the first time.
const startupInterval = time.Second

// minEagerInterval is the shortest time between the probes of an eager Tracker.
const minEagerInterval = 50 * time.Millisecond

// Tracker is the state of one check during one run of its task. Times are measured from the start of that run.
type Tracker struct {
	check *state.ServiceCheck
	probe *state.Probe // nil for the check of a service

	status    string // after flap damping
	rawStatus string // before flap damping
	output    string // output of the latest probe

	successes int // consecutive results
	failures  int
	unhealthy int // consecutive results that count towards check_restart

	decided     bool          // the status comes from results, not from initial_status
	responded   bool          // a probe has succeeded in this run
	passed      bool          // the check has passed in this run
	broken      bool          // since it last passed, a probe has failed other than by a slow response
	lastFailure time.Duration // time of the latest counted failure

	eager bool
	age   time.Duration // time of the latest probe

	flapping
}

// NewTracker returns a Tracker for a check whose task has just started.
func NewTracker(c *state.ServiceCheck) *Tracker {
	status := cmp.Or(c.InitialStatus, state.CheckPending)
	return &Tracker{check: c, status: status, rawStatus: status}
}

// Restore resumes from a status that was recorded earlier in the same run.
func (t *Tracker) Restore(status, output string) {
	t.status = status
	t.rawStatus = status
	t.output = output
	t.decided = status != state.CheckPending
	t.responded = t.decided
	t.passed = status == state.CheckPassing || status == state.CheckWarning
}

// RestoreCause completes Restore with the Cause that was recorded with the status.
func (t *Tracker) RestoreCause(c cause.Code) {
	if c != "" {
		t.passed = true
	}
}

// Configure applies new timings and thresholds, and keeps the status.
func (t *Tracker) Configure(c *state.ServiceCheck) { t.check = c }

// Status returns the check's status.
func (t *Tracker) Status() string { return t.status }

// Output returns the output of the latest probe.
func (t *Tracker) Output() string { return t.output }

// Decided reports whether the status is based on probe results.
func (t *Tracker) Decided() bool { return t.decided }

// Held reports whether flap damping is in effect.
func (t *Tracker) Held() bool { return t.held }

// Cause returns cause.CheckDamped or cause.CheckTimedOut if the check is critical although its task may be able to
// serve requests, and otherwise "". A probe has neither, because it follows the rules of Kubernetes or Docker.
func (t *Tracker) Cause() cause.Code {
	switch {
	case t.status != state.CheckCritical, !t.passed, t.probe != nil:
		return ""
	case t.rawStatus != state.CheckCritical:
		return cause.CheckDamped
	case !t.broken:
		return cause.CheckTimedOut
	}
	return ""
}

// Observe records a probe result and reports whether check_restart calls for a restart of the task.
func (t *Tracker) Observe(status, output string, age time.Duration) (restart bool) {
	t.broken = t.broken || status == state.CheckCritical
	return t.observe(status, output, age)
}

// ObserveTimeout is like Observe for an HTTP probe that has timed out although its connection was accepted.
func (t *Tracker) ObserveTimeout(output string, age time.Duration) (restart bool) {
	return t.observe(state.CheckCritical, output, age)
}

func (t *Tracker) observe(status, output string, age time.Duration) (restart bool) {
	t.output, t.age = output, age
	if t.probe != nil {
		t.observeProbe(status, age)
		return false
	}
	if status == state.CheckPending { // the node could not run the check
		return false
	}

	prev, startup := t.rawStatus, !t.passed
	if status != state.CheckCritical {
		t.succeed(status)
		t.damp(prev, age)
		return (!startup || t.passed) && t.needsRestart(age)
	}
	t.successes = 0
	// Probes are more frequent at start-up, which must not shorten the time that the thresholds give a task.
	tooSoon := startup && t.failures > 0 && age-t.lastFailure < t.check.Interval
	if t.inGracePeriod(age) || tooSoon {
		return false
	}
	t.fail(age)
	t.damp(prev, age)
	return t.needsRestart(age)
}

func (t *Tracker) succeed(status string) {
	t.successes++
	t.failures = 0
	t.responded = true
	if t.successes >= t.check.SuccessBeforePassing {
		t.rawStatus = status
		t.decided, t.passed, t.broken = true, true, false
	}
}

func (t *Tracker) fail(age time.Duration) {
	t.failures++
	t.lastFailure = age
	switch {
	case t.failures >= t.check.FailuresBeforeCritical:
		t.rawStatus, t.decided = state.CheckCritical, true
	case t.passed && t.check.FailuresBeforeWarning > 0 && t.failures >= t.check.FailuresBeforeWarning:
		t.rawStatus = state.CheckWarning // a warning counts as ready, so only a check that has passed gets one
	}
}

// inGracePeriod reports whether failures are ignored because the task may still be starting.
func (t *Tracker) inGracePeriod(age time.Duration) bool {
	grace := t.check.Interval
	if r := t.check.CheckRestart; r != nil {
		grace = max(grace, r.Grace)
	}
	return !t.responded && age < grace
}

// needsRestart counts a result towards check_restart and reports whether its limit is reached.
func (t *Tracker) needsRestart(age time.Duration) bool {
	r := t.check.CheckRestart
	if r == nil || r.Limit == 0 || age < r.Grace {
		return false
	}
	if t.rawStatus == state.CheckCritical || t.rawStatus == state.CheckWarning && !r.IgnoreWarnings {
		t.unhealthy++
	} else {
		t.unhealthy = 0
	}
	if t.unhealthy < r.Limit {
		return false
	}
	t.unhealthy = 0
	return true
}

// SetGroup makes the first probes more frequent, because deployments wait for them. A script check, which starts a
// process each time, is included only if no other allocation of the group serves while the task starts.
func (t *Tracker) SetGroup(g *state.TaskGroup) {
	t.eager = t.check.Type != state.CheckScript || g.Singleton || g.Scaling.ScalesToZero()
}

// Next returns the time until the next probe.
func (t *Tracker) Next() time.Duration {
	if t.probe != nil && t.probe.StartInterval > 0 && t.inStartPeriod() {
		return t.probe.StartInterval
	}
	if t.probe != nil && !t.awaitsStart() {
		return t.check.Interval
	}
	if t.eager && !t.responded {
		return min(startupInterval, t.check.Interval, max(minEagerInterval, t.age/4))
	}
	if !t.passed {
		return min(startupInterval, t.check.Interval)
	}
	return t.check.Interval
}

// Acceptable reports whether a status lets an allocation become healthy, according to the check's on_update.
func Acceptable(c *state.ServiceCheck, status string) bool {
	switch c.OnUpdate {
	case state.OnUpdateIgnore:
		return true
	case state.OnUpdateIgnoreWarnings:
		return status == state.CheckPassing || status == state.CheckWarning
	}
	return status == state.CheckPassing
}
