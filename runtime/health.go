package runtime

import (
	"cmp"
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
)

// healthTimes holds a group's min_healthy_time and healthy_deadline. Each is the longer of the values in the update and
// migrate blocks.
type healthTimes struct{ minHealthy, deadline time.Duration }

// healthTimesOf returns the times by which an allocation's health is measured; ok is false when it is not measured.
func healthTimesOf(job *state.Job) (t healthTimes, ok bool) {
	if job == nil || len(job.TaskGroups) == 0 {
		return t, false
	}
	u := &job.TaskGroups[0].Update
	m := &job.TaskGroups[0].Migrate
	t = healthTimes{max(u.MinHealthyTime, m.MinHealthyTime), max(u.HealthyDeadline, m.HealthyDeadline)}
	return t, u.HealthCheck == state.HealthChecks || u.HealthCheck == state.HealthTaskStates
}

// healthTracker measures how long an allocation has been ready without interruption. It belongs to the allocation's
// goroutine and uses only the monotonic clock.
type healthTracker struct {
	a      *alloc
	checks *checkMonitor
	timer  *time.Timer

	runs          int       // total task starts; any further start is an interruption
	readySince    time.Time // zero while the allocation is not ready
	deadlineStart time.Time // healthy_deadline counts from here
	downloading   bool      // as of the last update
	// keepReported is set after an agent restart: the health that was last reported stays valid until there is a new
	// result.
	keepReported bool
}

func newHealthTracker(a *alloc) *healthTracker {
	h := &healthTracker{a: a, checks: newCheckMonitor(a), timer: time.NewTimer(time.Hour), deadlineStart: time.Now(),
		keepReported: a.restored}
	_, h.runs = a.record().tasksNotReadyReason()
	h.checks.sync()
	return h
}

// reset restarts the measurement because the leader has granted the allocation a change.
func (h *healthTracker) reset() {
	if _, measured := healthTimesOf(h.a.record().Job); measured {
		h.readySince = time.Time{}
		h.deadlineStart = time.Now()
		h.keepReported = false
		h.a.setHealth(state.HealthStarting, "", h.runs)
	}
}

func (h *healthTracker) stop() {
	h.timer.Stop()
	h.checks.stop()
}

// passes reports whether the checks of a task pass.
func (h *healthTracker) passes(task string) bool {
	return h.a.failingCheck(h.a.record(), task) == ""
}

// update derives the allocation's health from its record.
func (h *healthTracker) update() {
	rec := h.a.record()
	times, measured := healthTimesOf(rec.Job)
	if !measured {
		return
	}
	reason, runs := h.observe(rec)
	wasDownloading := h.downloading
	h.downloading = rec.isDownloading()
	if h.checks.awaitsImageCheck(rec) || h.downloading || wasDownloading {
		h.deadlineStart = time.Now()
	}

	next := time.Hour
	if healthyAt := h.readySince.Add(times.minHealthy); reason == "" && time.Now().Before(healthyAt) {
		next = time.Until(healthyAt)
	} else if reason == "" && h.confirmed(rec, healthyAt) {
		h.keepReported = false
		h.a.setHealth(state.HealthHealthy, "", runs)
		return
	}
	switch left := time.Until(h.deadlineStart.Add(times.deadline)); {
	case left <= 0:
		reason = cmp.Or(reason, "the allocation did not run long enough without interruption")
		h.a.setHealth(state.HealthUnhealthy, fmt.Sprintf("not healthy within %s: %s", times.deadline, reason), runs)
	case h.keepReported:
		next = min(next, left)
	default:
		next = min(next, left)
		h.a.setHealth(state.HealthStarting, "", runs)
	}
	h.timer.Reset(next)
}

// observe is like notReadyReason but tracks the result.
func (h *healthTracker) observe(rec *record) (reason string, runs int) {
	reason, runs = h.a.notReadyReason(rec)
	h.keepReported = h.keepReported && reason == "" && runs == h.runs
	h.track(reason == "", runs)
	return reason, runs
}

// confirmed reports whether the tasks still ran and the checks still passed at the end of min_healthy_time, which may
// be shorter than their interval.
func (h *healthTracker) confirmed(rec *record, healthyAt time.Time) bool {
	switch {
	case h.a.currentHealth() == state.HealthHealthy:
		return true
	case h.a.unrecordedExits.Load() > 0:
		return false
	}
	return rec.group().Update.HealthCheck != state.HealthChecks || h.checks.confirmedSince(healthyAt)
}

// track records since when the allocation has been ready. An interruption of a healthy allocation starts a new
// deadline.
func (h *healthTracker) track(ready bool, runs int) {
	if !ready || runs != h.runs {
		h.readySince, h.runs = time.Time{}, runs
		if h.a.currentHealth() == state.HealthHealthy {
			h.deadlineStart = time.Now()
			if !h.keepReported {
				h.a.setHealth(state.HealthStarting, "", runs)
			}
		}
	}
	if ready && h.readySince.IsZero() {
		h.readySince = time.Now()
	}
}

// notReadyReason returns what currently interrupts the allocation's min_healthy_time, or "", and the total starts of
// its tasks.
func (a *alloc) notReadyReason(rec *record) (reason string, runs int) {
	reason, runs = rec.tasksNotReadyReason()
	if reason == "" && rec.group().Update.HealthCheck == state.HealthChecks {
		reason = a.failingCheck(rec, "")
	}
	return reason, runs
}

func (a *alloc) failingCheck(rec *record, task string) string {
	if a.r.cfg.Probe == nil {
		return ""
	}
	return rec.failingCheck(a.r.cfg.BootID, task)
}

// tasksNotReadyReason is like notReadyReason but ignores checks. Long-running tasks must be running, and prestart and
// poststart tasks must have succeeded.
func (r *record) tasksNotReadyReason() (reason string, runs int) {
	if r.stopReason() != nil {
		reason = "the allocation did not run long enough without interruption"
	}
	for _, t := range r.group().Tasks {
		if t.Hook() == state.HookPoststop {
			continue
		}
		tr := r.Tasks[t.Name]
		runs += tr.Runs
		switch {
		case (t.OneShot() || t.MayExit()) && r.succeeded(&t):
		case t.OneShot():
			reason = fmt.Sprintf("%s task %q has not completed successfully", t.Hook(), t.Name)
		case tr.Phase != phaseRunning:
			reason = fmt.Sprintf("task %q is %s", t.Name, tr.State.State)
		case tr.Restart != "":
			reason = fmt.Sprintf("task %q is restarting", t.Name)
		case r.appliedIndex(&t) != r.Alloc.VariablesIndex:
			reason = fmt.Sprintf("task %q has not applied its changed variables", t.Name)
		}
	}
	return reason, runs
}

// measuredHealth is the latest result of healthTracker.update.
type measuredHealth struct {
	health state.Health // zero while unknown
	reason string       // why the allocation is unhealthy
	runs   int          // the total starts of the tasks when it was measured
}

func (a *alloc) currentHealth() state.Health {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.health.health
}

// setHealth stores the allocation's health and queues a report if it has changed.
func (a *alloc) setHealth(health state.Health, reason string, runs int) {
	a.mu.Lock()
	previous := a.health.health
	a.health = measuredHealth{health: health, reason: reason, runs: runs}
	a.mu.Unlock()
	switch health {
	case previous:
	case state.HealthUnhealthy:
		a.emitEvent("", EventUnhealthy, reason)
	default:
		a.markDirty()
	}
}
