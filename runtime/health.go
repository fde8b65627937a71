package runtime

import (
	"cmp"
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
)

// healthTimes are the times of an allocation's group: the longer of those in its update and migrate blocks.
type healthTimes struct{ steady, deadline time.Duration }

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

// health measures for how long an allocation has been ready without interruption. It belongs to the allocation's
// goroutine and uses only the monotonic clock.
type health struct {
	a        *alloc
	checks   *checkMonitor
	external externalChecks
	timer    *time.Timer

	runs       int       // total starts of its tasks: any further one is an interruption
	readySince time.Time // zero while it is not ready
	began      time.Time // healthy_deadline counts from here
	// keep is set after an agent restart: the health that was last reported stays valid until there is a new result.
	keep bool
}

func newHealth(a *alloc) *health {
	h := &health{a: a, checks: newCheckMonitor(a), timer: time.NewTimer(time.Hour), began: time.Now(), keep: a.restored}
	_, h.runs = a.record().tasksNotWell()
	h.external.start(a)
	h.checks.sync()
	return h
}

// reset has the allocation prove its health again, because the leader has granted it a change.
func (h *health) reset() {
	if _, measured := healthTimesOf(h.a.record().Job); measured {
		h.readySince = time.Time{}
		h.began = time.Now()
		h.keep = false
		h.a.setHealth(state.HealthStarting, "", h.runs)
	}
}

func (h *health) stop() {
	h.timer.Stop()
	h.checks.stop()
	h.external.stop()
}

// passes reports whether the checks of a task pass.
func (h *health) passes(task string) bool {
	return h.a.failingCheck(h.a.record(), task) == "" && h.external.failing(task) == ""
}

// update derives the allocation's health from its record.
func (h *health) update() {
	rec := h.a.record()
	times, measured := healthTimesOf(rec.Job)
	if !measured {
		return
	}
	why, runs := h.observe(rec)
	next := time.Hour
	if healthyAt := h.readySince.Add(times.steady); why == "" && time.Now().Before(healthyAt) {
		next = time.Until(healthyAt)
	} else if why == "" && h.confirmed(rec, healthyAt) {
		h.keep = false
		h.a.setHealth(state.HealthHealthy, "", runs)
		return
	}
	switch left := time.Until(h.began.Add(times.deadline)); {
	case left <= 0:
		why = cmp.Or(why, "it did not run for long enough without interruption")
		h.a.setHealth(state.HealthUnhealthy, fmt.Sprintf("not healthy within %s: %s", times.deadline, why), runs)
	case h.keep:
		next = min(next, left)
	default:
		next = min(next, left)
		h.a.setHealth(state.HealthStarting, "", runs)
	}
	h.timer.Reset(next)
}

// observe is notWell including an external Checker, and tracks the result.
func (h *health) observe(rec *record) (why string, runs int) {
	why, runs = h.a.notWell(rec)
	h.keep = h.keep && why == "" && runs == h.runs
	if why == "" && rec.group().Update.HealthCheck == state.HealthChecks {
		why = h.external.failing("")
		h.keep = h.keep && (why == "" || h.external.pending())
	}
	h.track(why == "", runs)
	return why, runs
}

// confirmed reports whether the checks still passed at the end of min_healthy_time, which may be shorter than their
// interval.
func (h *health) confirmed(rec *record, healthyAt time.Time) bool {
	return h.a.currentHealth() == state.HealthHealthy || rec.group().Update.HealthCheck != state.HealthChecks ||
		h.checks.confirmedSince(healthyAt)
}

// track notes since when the allocation is ready. An interruption of a healthy allocation starts a new deadline.
func (h *health) track(ready bool, runs int) {
	if !ready || runs != h.runs {
		h.readySince, h.runs = time.Time{}, runs
		if h.a.currentHealth() == state.HealthHealthy {
			h.began = time.Now()
			if !h.keep {
				h.a.setHealth(state.HealthStarting, "", runs)
			}
		}
	}
	if ready && h.readySince.IsZero() {
		h.readySince = time.Now()
	}
}

// notWell returns what interrupts an allocation's min_healthy_time now, or "", and the total starts of its tasks.
func (a *alloc) notWell(rec *record) (why string, runs int) {
	why, runs = rec.tasksNotWell()
	if why == "" && rec.group().Update.HealthCheck == state.HealthChecks {
		why = a.failingCheck(rec, "")
	}
	return why, runs
}

func (a *alloc) failingCheck(rec *record, task string) string {
	if a.r.cfg.Probe == nil {
		return ""
	}
	return rec.failingCheck(a.r.cfg.BootID, task)
}

// tasksNotWell is notWell without checks: long-running tasks must be running, and prestart and poststart tasks must
// have succeeded.
func (r *record) tasksNotWell() (why string, runs int) {
	if r.over() != nil {
		why = "it did not run for long enough without interruption"
	}
	for _, t := range r.group().Tasks {
		if t.Hook() == state.HookPoststop {
			continue
		}
		tr := r.Tasks[t.Name]
		runs += tr.Runs
		switch {
		case t.OneShot() && r.did(&t):
		case t.OneShot():
			why = fmt.Sprintf("%s task %q has not ended well", t.Hook(), t.Name)
		case tr.Phase != phaseRunning:
			why = fmt.Sprintf("task %q is %s", t.Name, tr.State.State)
		case tr.Restart != "":
			why = fmt.Sprintf("task %q is restarting", t.Name)
		case r.appliedIndex(&t) != r.Alloc.VariablesIndex:
			why = fmt.Sprintf("task %q has not applied its changed variables", t.Name)
		}
	}
	return why, runs
}

// measuredHealth is the latest result of health.update.
type measuredHealth struct {
	health state.Health // unsaid while it is not known
	why    string       // the reason for unhealthy
	runs   int          // the total starts of the tasks when it was measured
}

func (a *alloc) currentHealth() state.Health {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.health.health
}

// setHealth stores the allocation's health and has a change reported.
func (a *alloc) setHealth(is state.Health, why string, runs int) {
	a.mu.Lock()
	was := a.health.health
	a.health = measuredHealth{health: is, why: why, runs: runs}
	a.mu.Unlock()
	switch is {
	case was:
	case state.HealthUnhealthy:
		a.tell("", EventUnhealthy, why)
	default:
		a.touch()
	}
}
