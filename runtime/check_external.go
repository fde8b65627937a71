package runtime

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// This file supports programs that run checks themselves and set Config.Checks. The agent sets Config.Probe instead.

// Checker watches the checks of one allocation while its tasks run.
type Checker interface {
	// Passing reports whether all checks of a task are passing, and otherwise describes a failing one. An empty task
	// means all tasks.
	Passing(task string) (ok bool, reason string)
	// Known reports whether every check has had a result since its task was started.
	Known() bool
	// Changed signals that Passing may return another result. Signals may be coalesced.
	Changed() <-chan struct{}
	// Stop stops the checks.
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
	ok, reason := e.checker.Passing(task)
	if !ok && reason == "" {
		return "a check is failing"
	} else if ok {
		return ""
	}
	return reason
}

// replaceChecker starts a new Checker for another version of the job.
func (h *healthTracker) replaceChecker() {
	if h.a.r.cfg.Checks == nil {
		return
	}
	h.external.stop()
	h.a.updateInMemory(func(rec *record) {
		for name := range rec.Tasks {
			rec.setTask(name, func(t *taskRecord) { t.State.Checks = nil })
		}
	})
	h.external.start(h.a)
	h.keepReported = true
}

// Runs returns the number of times that a task has been started, or 0 if it is not running. For an empty name it
// returns the sum over all long-running tasks, or 0 if any of them is not running.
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
		return // the allocation is no longer on the node
	}
	checks = slices.Clone(checks)
	message = a.secrets.hide(message)
	for i := range checks {
		checks[i].Output = state.PlainText(a.secrets.hide(checks[i].Output), state.MaxCheckOutput)
	}
	a.saveBestEffort(func(rec *record) {
		if _, ok := rec.Tasks[task]; !ok {
			return
		}
		rec.setTask(task, func(t *taskRecord) {
			t.State.Checks = checks
			if kind != "" {
				t.State.Events = addEvents(t.State.Events, newEvent(kind, "%s", message))
			}
		})
	})
}
