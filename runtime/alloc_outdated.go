package runtime

import (
	"slices"

	"github.com/drover-io/drover/state/cause"
)

// outdatedReason is the reason for the restart of a task that was started with a former address of its node, or with
// another allocation's. Servers up to feature level 4 could send one address for several allocations.
const outdatedReason = "the allocation's IP address has changed"

// markOutdated records that the tasks that have been set up must start again.
func (r *record) markOutdated() {
	for name, t := range r.Tasks {
		if t.Phase == phaseStarting || t.Phase == phaseRunning {
			r.setTask(name, func(t *taskRecord) { t.Outdated = true })
		}
	}
}

// checkRestoredSteps marks the tasks of a restored allocation as outdated if one of its steps is.
func (a *alloc) checkRestoredSteps() {
	if a.restored && slices.ContainsFunc(a.steps(a.record()), func(s Step) bool { return s.Outdated }) {
		a.saveBestEffort((*record).markOutdated)
	}
}

// restartOutdated begins the restart of every running task that is outdated. Such a task cannot be reached at its
// address, so it waits neither for the disruption budget nor for its shutdown_delay.
func (a *alloc) restartOutdated() {
	due := func(t taskRecord) bool { return t.Outdated && t.Phase == phaseRunning && t.Restart == "" }

	anyDue := false
	for _, t := range a.record().Tasks {
		anyDue = anyDue || due(t)
	}
	if !anyDue || !a.isConfirmed() { // without the servers, the task might not start again
		return
	}

	a.saveBestEffort(func(rec *record) {
		for name, t := range rec.Tasks {
			if due(t) {
				rec.setTask(name, func(t *taskRecord) { t.beginRestart(cause.Other, outdatedReason, true) })
			}
		}
	})
}
