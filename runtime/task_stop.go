package runtime

import (
	"context"
	"time"

	"github.com/drover-io/drover/state"
)

// end ends a running task that is killed, and records how it did.
func (t *task) end(ctx context.Context, result <-chan waited, why *killReason) {
	if x, ok := t.shutDown(ctx, result, why, false); ok {
		t.exited(ctx, x, why, "")
	}
}

// shutDown waits for the shutdown_delay of a task that is deregistered, and then terminates it. Stops and voluntary
// restarts share it. It returns false when ctx ended first.
func (t *task) shutDown(ctx context.Context, result <-chan waited, why *killReason, noDelay bool) (Exit, bool) {
	var events []state.TaskEvent
	if why.kind != "" {
		events = append(events, event(why.kind, "%s", why.message))
	}
	if group, own := t.shutdownDelay(why); group+own > 0 && !noDelay && !isClosed(t.a.hurry) {
		if w, ok := t.leave(ctx, result, why, group, own, events); ok {
			return w.known(), ctx.Err() == nil
		}
		events = nil
	}
	if ctx.Err() != nil {
		return Exit{}, false
	}
	return t.terminate(ctx, result, why.message, events...)
}

// shutdownDelay is how long the task runs on without its services: as long as its group wants it, then as itself does.
func (t *task) shutdownDelay(why *killReason) (group, own time.Duration) {
	rec := t.a.record()
	if why.kind != EventMainDead { // else whom the group's services were for has ended
		group = rec.group().ShutdownDelay
		if t.a.r.cfg.Linger != nil && len(rec.group().AllServices()) > 0 {
			group += t.a.r.cfg.Linger()
		}
	}
	return group, rec.task(t.name).ShutdownDelay
}

const (
	// calledEvery is how often a task is looked at that has left its services and still has callers to hear, and
	// calledMost how often in all: a program that hangs hears none.
	calledEvery = 50 * time.Millisecond
	calledMost  = 100
)

// leave gives a task time to answer who still comes to it, before it is told to end. The next life of the agent waits
// for what is left of that. It returns what Wait said, when the task ended meanwhile.
func (t *task) leave(ctx context.Context, result <-chan waited, why *killReason, group, own time.Duration,
	events []state.TaskEvent) (waited, bool) {
	if t.record().LeftAt == 0 {
		t.a.note(func(rec *record) {
			now := time.Now()
			rec.setTask(t.name, func(tr *taskRecord) { tr.LeftAt = now.UnixNano() })
			if d := rec.lingers(t.name, group, own, now); d > 0 {
				events = append(events, event(EventWaiting, "left its services, the kill signal follows after %s: %s",
					short(d), why.message))
			}
			t.change(nil, events...)(rec)
		})
	}
	timer := time.NewTimer(t.a.record().lingers(t.name, group, own, time.Now()))
	defer timer.Stop()
	for looks := 0; ; looks++ {
		select {
		case w := <-result:
			return w, true
		case <-timer.C:
		case <-t.a.hurry:
			return waited{}, false
		case <-ctx.Done():
			return waited{}, false
		}
		if looks == calledMost || group == 0 || t.a.r.cfg.Called == nil || !t.a.r.cfg.Called(t.a.record().Alloc) {
			return waited{}, false
		}
		timer.Reset(calledEvery)
	}
}

// lingers is how much longer a task is to run. The group's delay counts from when the first of its tasks left.
func (r *record) lingers(task string, group, own time.Duration, now time.Time) time.Duration {
	left := r.Tasks[task].LeftAt
	first := left
	for _, t := range r.Tasks {
		if t.LeftAt != 0 {
			first = min(first, t.LeftAt)
		}
	}
	until := time.Unix(0, max(first+int64(group), left)).Add(own)
	return min(until.Sub(now), group+own) // or somebody set the clock back
}
