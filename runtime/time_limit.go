package runtime

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// timeLimit stops an allocation that exceeds its group's max_run_duration. It belongs to the allocation's goroutine.
type timeLimit struct {
	a        *alloc
	tasks    []*task
	limit    time.Duration // the max_run_duration that deadline was computed from
	deadline time.Time     // by the monotonic clock
	timer    *time.Timer   // nil if there is no limit or nothing has started
}

// due returns a channel that fires at the deadline, or nil.
func (l *timeLimit) due() <-chan time.Time {
	if l.timer == nil {
		return nil
	}
	return l.timer.C
}

func (l *timeLimit) stop() {
	if l.timer != nil {
		l.timer.Stop()
	}
	l.timer = nil
}

// enforce stops the allocation if its deadline has passed. It first waits until the state of every task is known,
// because a task may have finished in time while the agent was down.
func (l *timeLimit) enforce() {
	rec := l.a.record()
	if rec.BegunAt == 0 || rec.stopReason() != nil {
		return
	}

	limit := rec.group().MaxRunDuration
	if rec.runsBeforeDeploy() && rec.isDownloading() {
		limit = 0
	}
	if limit != l.limit {
		l.stop()
		l.limit = limit
		if limit > 0 {
			left := min(rec.remainingRunTime(l.a.timerNow()), limit) // capped in case the clock was set back
			l.deadline = time.Now().Add(left)
			l.timer = time.NewTimer(left)
		}
	}
	if l.limit == 0 || time.Now().Before(l.deadline) ||
		slices.ContainsFunc(l.tasks, func(t *task) bool { return !t.stateKnown.Load() }) {
		return
	}
	l.a.saveBestEffort(func(rec *record) {
		rec.Late = fmt.Sprintf("%s, %s", state.ExceededRunDuration, formatDuration(l.limit))
	})
}

// remainingRunTime returns how much longer the allocation may run. The time counts from its arrival on the node, so it
// includes image pulls. For a before_deploy command, it counts from the end of one that has advanced.
func (r *record) remainingRunTime(now time.Time) time.Duration {
	return time.Unix(0, r.BegunAt).Add(r.group().MaxRunDuration).Sub(now)
}

// markStateKnown records that the task's actual state is known and wakes its allocation.
func (t *task) markStateKnown() {
	if !t.stateKnown.Swap(true) {
		t.a.wake()
	}
}
