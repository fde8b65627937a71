package runtime

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// This file serves programs that run checks themselves and set Config.Checks. The agent sets Config.Probe instead.

// Checker watches the checks of one allocation while its tasks run.
type Checker interface {
	// Passing reports whether all checks of a task pass now, and otherwise what does not; "" means all tasks.
	Passing(task string) (ok bool, why string)
	// Known reports whether every check has had a result since its task was started.
	Known() bool
	// Changed signals that Passing may return another result. Signals may be coalesced.
	Changed() <-chan struct{}
	// Stop ends the checks.
	Stop()
}

// externalChecks wraps the Checker of an allocation, which may be nil.
type externalChecks struct{ checker Checker }

func (e *externalChecks) start(a *alloc) {
	if rec := a.record(); a.r.cfg.Checks != nil && rec.Job != nil {
		e.checker = a.r.cfg.Checks(a.stepInput(rec))
	}
}

func (e *externalChecks) stop() {
	if e.checker != nil {
		e.checker.Stop()
	}
}

func (e *externalChecks) changed() <-chan struct{} {
	if e.checker == nil {
		return nil
	}
	return e.checker.Changed()
}

func (e *externalChecks) pending() bool { return e.checker != nil && !e.checker.Known() }

// failing describes a check of the task that does not pass, or returns "".
func (e *externalChecks) failing(task string) string {
	if e.checker == nil {
		return ""
	}
	ok, why := e.checker.Passing(task)
	if !ok && why == "" {
		return "a check does not pass"
	} else if ok {
		return ""
	}
	return why
}

// replaceChecker starts a new Checker for another version of the job.
func (h *health) replaceChecker() {
	if h.a.r.cfg.Checks == nil {
		return
	}
	h.external.stop()
	h.a.remember(func(rec *record) {
		for name := range rec.Tasks {
			rec.setTask(name, func(t *taskRecord) { t.State.Checks = nil })
		}
	})
	h.external.start(h.a)
	h.keep = true
}

// Runs returns how often a task was started, or 0 while it is not running. An empty name means all long-running tasks
// of the allocation: the sum, or 0 while one is not running.
func (r *Runner) Runs(allocID, task string) int {
	a, err := r.alloc(allocID)
	if err != nil {
		return 0
	}
	rec := a.record()
	if rec == nil {
		return 0
	}
	runs := 0
	for _, spec := range rec.group().Tasks {
		if task != "" && spec.Name != task || task == "" && spec.OneShot() {
			continue
		}
		t := rec.Tasks[spec.Name]
		if t.Phase != phaseRunning {
			return 0
		}
		runs += t.Runs
	}
	return runs
}

// NoteChecks reports the checks of a task to the leader, with an event unless kind is "".
func (r *Runner) NoteChecks(allocID, task string, checks []state.CheckState, kind, message string) {
	a, err := r.alloc(allocID)
	if err != nil || a.record() == nil {
		return // it has ended meanwhile
	}
	checks = slices.Clone(checks)
	message = a.secrets.hide(message)
	for i := range checks {
		checks[i].Output = state.PlainText(a.secrets.hide(checks[i].Output), state.MaxCheckOutput)
	}
	a.note(func(rec *record) {
		if _, ok := rec.Tasks[task]; !ok {
			return
		}
		rec.setTask(task, func(t *taskRecord) {
			t.State.Checks = checks
			if kind != "" {
				t.State.Events = addEvents(t.State.Events, event(kind, "%s", message))
			}
		})
	})
}
