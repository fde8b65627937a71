package runtime

import (
	"context"
	"time"

	"github.com/drover-io/drover/state"
)

// stop stops a running task that was killed, and records its exit.
func (t *task) stop(ctx context.Context, result <-chan waitResult, reason *killReason) {
	if x, ok := t.shutDown(ctx, result, reason, false); ok {
		t.recordExit(ctx, x, reason, "")
	}
}

// shutDown waits for the shutdown_delay of a deregistered task and then terminates it. It is used for both stops and
// voluntary restarts. It returns false if ctx is canceled first.
func (t *task) shutDown(ctx context.Context, result <-chan waitResult, reason *killReason, noDelay bool) (Exit, bool) {
	var events []state.TaskEvent
	if reason.kind != "" {
		events = append(events, newEvent(reason.kind, "%s", reason.message))
	}
	if group, own := t.shutdownDelay(reason); group+own > 0 && !noDelay && !isClosed(t.a.skipDelay) {
		if w, ok := t.awaitShutdownDelay(ctx, result, reason, group, own, events); ok {
			return w.exitOrUnknown(), ctx.Err() == nil
		}
		events = nil
	}
	if ctx.Err() != nil {
		return Exit{}, false
	}
	return t.terminate(ctx, result, reason.message, events...)
}

// shutdownDelay returns the group's and the task's delay between deregistration and the kill signal. They apply in that
// order.
func (t *task) shutdownDelay(reason *killReason) (group, own time.Duration) {
	rec := t.a.record()
	if reason.kind != EventMainDead { // otherwise the tasks behind the group's services have already exited
		group = rec.group().ShutdownDelay
		if t.a.r.cfg.Linger != nil && len(rec.group().AllServices()) > 0 {
			group += t.a.r.cfg.Linger()
		}
	}
	return group, rec.task(t.name).ShutdownDelay
}

const (
	// After its shutdown delay, a task with unaccepted connections is polled every pendingConnsInterval. The polls are
	// limited to maxPendingConnsPolls, because a hung task never accepts them.
	pendingConnsInterval = 50 * time.Millisecond
	maxPendingConnsPolls = 100
)

// awaitShutdownDelay gives a deregistered task time to serve its remaining requests. After an agent restart it waits
// for the rest of the delay. If the task exits in the meantime, it returns the result and true.
func (t *task) awaitShutdownDelay(ctx context.Context, result <-chan waitResult, reason *killReason,
	group, own time.Duration,
	events []state.TaskEvent) (waitResult, bool) {
	if t.record().LeftAt == 0 {
		t.a.saveBestEffort(func(rec *record) {
			now := time.Now()
			rec.setTask(t.name, func(tr *taskRecord) { tr.LeftAt = now.UnixNano() })
			if d := rec.remainingShutdownDelay(t.name, group, own, now); d > 0 {
				events = append(events,
					newEvent(EventWaiting, "deregistered from its services, sending the kill signal in %s: %s",
						formatDuration(d), reason.message))
			}
			t.change(nil, events...)(rec)
		})
	}
	timer := time.NewTimer(t.a.record().remainingShutdownDelay(t.name, group, own, time.Now()))
	defer timer.Stop()
	for polls := 0; ; polls++ {
		select {
		case w := <-result:
			return w, true
		case <-timer.C:
		case <-t.a.skipDelay:
			return waitResult{}, false
		case <-ctx.Done():
			return waitResult{}, false
		}
		if polls == maxPendingConnsPolls || group == 0 || t.a.r.cfg.Called == nil ||
			!t.a.r.cfg.Called(t.a.record().Alloc) {
			return waitResult{}, false
		}
		timer.Reset(pendingConnsInterval)
	}
}

// remainingShutdownDelay returns how much longer a task should keep running. The group's delay counts from the
// deregistration of its first task.
func (r *record) remainingShutdownDelay(task string, group, own time.Duration, now time.Time) time.Duration {
	left := r.Tasks[task].LeftAt
	first := left
	for _, t := range r.Tasks {
		if t.LeftAt != 0 {
			first = min(first, t.LeftAt)
		}
	}
	until := time.Unix(0, max(first+int64(group), left)).Add(own)
	return min(until.Sub(now), group+own) // capped in case the clock was set back
}
