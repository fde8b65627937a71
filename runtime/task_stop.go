package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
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
		events = append(events, reason.event())
	}
	if group, own := t.shutdownDelay(reason); group+own > 0 && !noDelay && !isClosed(t.a.skipDelay) {
		if w, ok := t.awaitShutdownDelay(ctx, result, reason, group, own, events); ok {
			return w.exitOrUnknown(), ctx.Err() == nil
		}
		events = nil
	}
	if w, ok := t.awaitConsumers(ctx, result); ok {
		return w.exitOrUnknown(), ctx.Err() == nil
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
			now := t.a.r.cfg.timerNow(rec)
			rec.setTask(t.name, func(tr *taskRecord) { tr.LeftAt = now.UnixNano() })
			if d := rec.remainingShutdownDelay(t.name, group, own, now); d > 0 {
				events = append(events,
					newEvent(EventWaiting, "deregistered from its services, sending the kill signal in %s: %s",
						formatDuration(d), reason.message))
			}
			t.change(nil, events...)(rec)
		})
	}
	timer := time.NewTimer(t.a.record().remainingShutdownDelay(t.name, group, own, t.a.timerNow()))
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

// killGrace is how long the kernel and the driver get to stop a task after SIGKILL.
const killGrace = 5 * time.Second

// killReason is the cause with which a task's context is canceled when it is killed. The first reason wins.
type killReason struct {
	kind    string // type of the event that reports the reason; "" for no event
	message string
	cause   cause.Code
}

func (r *killReason) event() state.TaskEvent { return newCodedEvent(r.kind, r.cause, r.message) }

func (k *killReason) Error() string { return k.message }

// killed returns why the task was killed, or nil.
func (t *task) killed() *killReason {
	var k *killReason
	if errors.As(context.Cause(t.killCtx), &k) {
		return k
	}
	return nil
}

// markDead records the kill of a task that is not running.
func (t *task) markDead(ctx context.Context, reason *killReason) {
	var events []state.TaskEvent
	if reason.kind != "" {
		events = append(events, reason.event())
	}
	t.persist(ctx, func(tr *taskRecord) { tr.Phase = phaseDead }, append(events, newEvent(EventKilled,
		"killed before it started: %s", reason.message))...)
}

// waitResult is the result of Driver.Wait.
type waitResult struct {
	exit Exit
	err  error
}

// watch waits until the task exits or must stop, and records the outcome.
func (t *task) watch(ctx context.Context) {
	if t.driver == nil {
		t.a.setLastError("the driver of task %q is no longer available on this node", t.name)
		<-t.killCtx.Done()
		if reason := t.killed(); reason != nil {
			t.markDead(ctx, reason)
		}
		return
	}
	wctx, cancel := context.WithCancel(ctx)
	watchCtx, stopWatchers := context.WithCancel(wctx)
	result := make(chan waitResult, 1)
	requests := make(chan stopRequest, 2)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		x, err := t.driver.driver.Wait(wctx, t.id)
		result <- waitResult{exit: x, err: err}
	})
	if t.record().Restart == "" {
		wg.Go(func() { t.watchTemplates(watchCtx, requests) })
		wg.Go(func() { t.forwardUnhealthy(watchCtx, requests) })
		wg.Go(func() { t.watchIdentities(watchCtx) })
		wg.Go(func() { t.watchRestartError(watchCtx) })
		wg.Go(func() { t.watchMove(watchCtx) })
	}
	defer stopWatchers()
	for {
		changed := t.a.recordChanged.wait()
		if t.record().Restart != "" && t.killCtx.Err() == nil {
			stopWatchers()
			t.handleRestart(ctx, result)
			return
		}
		if reason := t.failedProbe(); reason != "" && t.killCtx.Err() == nil {
			stopWatchers()
			t.handleStopRequest(ctx, result, stopRequest{reason: reason, cause: cause.CheckFailing})
			t.markStateKnown() // the task may have exited while no agent was running
			return
		}
		select {
		case <-changed:
			continue
		case w := <-result:
			t.handleWaitResult(ctx, w)
		case <-t.killCtx.Done():
			stopWatchers()
			if reason := t.killed(); reason != nil {
				t.stop(ctx, result, reason)
			}
		case <-t.lapsed:
			stopWatchers()
			t.stopForLease(ctx, result)
		case req := <-requests:
			stopWatchers()
			t.handleStopRequest(ctx, result, req)
		}
		return
	}
}

// handleWaitResult records a task that has exited on its own. If the driver failed, it records nothing, and the caller
// watches the task again.
func (t *task) handleWaitResult(ctx context.Context, w waitResult) {
	if w.err == nil || errors.Is(w.err, ErrNotFound) {
		if t.isFinalExit(w.exitOrUnknown()) {
			t.a.unrecordedExits.Add(1)
			defer t.a.wake()
			defer t.a.unrecordedExits.Add(-1)

			_ = pause.For(t.killCtx, finalExitDelay)
			if ctx.Err() != nil {
				return
			}
		}
		t.recordExit(ctx, w.exitOrUnknown(), nil, t.record().Restart)
	} else if ctx.Err() == nil {
		// The fingerprint reports a driver that keeps failing as DriverFailing.
		t.a.log.Warn("cannot wait for task, retrying", "task", t.name, "error", w.err)
		_ = pause.For(ctx, retryDelay(0))
	}
}

// finalExitDelay is how long a final exit stays unrecorded. A machine that shuts down may signal its tasks together
// with the agent. They must then count as running, so that they start again after the reboot.
const finalExitDelay = 3 * time.Second

// isFinalExit reports whether a task with restart.on_failure would stay stopped after an exit.
func (t *task) isFinalExit(x Exit) bool {
	spec, tr := t.a.record().task(t.name), t.record()
	if spec == nil || !spec.MayExit() || tr.Restart != "" || x.Unknown {
		return false
	}
	return x.Success() || !decideRestart(t.policy(), tr.Window, t.a.timerNow(), t.id, tr.Runs).restart
}

// exitOrUnknown returns the exit, or an unknown exit if the driver no longer has the task.
func (w waitResult) exitOrUnknown() Exit {
	if w.err != nil {
		return Exit{Unknown: true, At: time.Now()}
	}
	return w.exit
}

// exitAfterKill returns the exit of a task that was sent SIGKILL. It clears OOM, because an earlier OOM kill did not
// cause this exit.
func (w waitResult) exitAfterKill() Exit {
	x := w.exitOrUnknown()
	x.OOM = false
	return x
}

// kill sends the task its kill signal, then SIGKILL after the timeout, and finally removes the task if it is still
// running. It returns false if ctx is canceled first.
func (t *task) kill(ctx context.Context, result <-chan waitResult, timeout time.Duration, reason string,
	events ...state.TaskEvent) (Exit, bool) {
	sig, _ := t.killSettings()
	if sig == 0 {
		query := func() (err error) {
			sig, err = t.driver.stopSignal(ctx, t.id)
			return err
		}
		if w, ok := t.retryWhileUnavailable(ctx, result, query); ok || ctx.Err() != nil {
			return w.exitOrUnknown(), ctx.Err() == nil
		}
		sig = cmp.Or(sig, syscall.SIGTERM)
	}
	t.a.saveBestEffort(t.change(nil, append(events, newEvent(EventKilling, "sent %s, SIGKILL follows after %s: %s",
		signalName(sig),
		formatDuration(timeout), reason))...))
	if w, ok := t.signal(ctx, sig, result); ok {
		return w.exitOrUnknown(), ctx.Err() == nil
	}
	select {
	case w := <-result:
		return w.exitOrUnknown(), ctx.Err() == nil
	case <-time.After(timeout):
	case <-t.a.r.graceOver:
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return Exit{}, false
	}

	if timeout > 0 {
		t.a.saveBestEffort(t.change(nil, t.forcedKillEvent(sig, timeout)))
	}
	if w, ok := t.signal(ctx, syscall.SIGKILL, result); ok {
		return w.exitAfterKill(), ctx.Err() == nil
	}
	if w, ok := awaitExit(ctx, result, killGrace); ok {
		return w.exitAfterKill(), ctx.Err() == nil
	}
	if !t.remove(ctx) {
		return Exit{}, false
	}
	if w, ok := awaitExit(ctx, result, killGrace); ok {
		return w.exitAfterKill(), ctx.Err() == nil
	}
	return Exit{Unknown: true, At: time.Now()}, ctx.Err() == nil
}

// forcedKillEvent says which limit a task has outlasted after the signal sig.
func (t *task) forcedKillEvent(sig syscall.Signal, timeout time.Duration) state.TaskEvent {
	e := newEvent(state.TaskEventSignaling, "did not exit within %s of %s, so it is killed with SIGKILL",
		formatDuration(timeout), signalName(sig))
	e.Signal = int(syscall.SIGKILL)

	spec := t.a.record().task(t.name)
	switch _, allowed := t.killSettings(); {
	case isClosed(t.a.r.graceOver):
		e.Cause = cause.NodeKillLimit
		e.Message = fmt.Sprintf("is killed with SIGKILL, because the node has been shutting down for %s",
			formatDuration(maxShutdownGrace))
	case spec != nil && allowed < spec.KillTimeout:
		e.Cause = cause.NodeKillLimit
		e.Message += fmt.Sprintf("; to give it its kill timeout of %s, remove client.max_kill_timeout from the node",
			formatDuration(spec.KillTimeout))
	}
	return e
}

// killSettings returns the task's kill signal and timeout. The signal is 0 if the job does not set one.
func (t *task) killSettings() (syscall.Signal, time.Duration) {
	spec := t.a.record().task(t.name)
	if spec == nil {
		return 0, orphanKillTimeout
	}
	sig, err := parseKillSignal(spec.KillSignal)
	if err != nil {
		sig = syscall.SIGTERM // the job was updated after the task started
	}
	if spec.KillSignal == "" {
		sig = 0
	}
	return sig, max(0, min(spec.KillTimeout, cmp.Or(t.a.r.cfg.MaxKillTimeout, spec.KillTimeout)))
}

// signal sends a signal, retrying as described for retryWhileUnavailable.
func (t *task) signal(ctx context.Context, sig syscall.Signal, result <-chan waitResult) (waitResult, bool) {
	return t.retryWhileUnavailable(ctx, result, func() error { return t.driver.driver.Signal(ctx, t.id, sig) })
}

// retryWhileUnavailable repeats a step of stopping the task while the driver is unavailable, so that a daemon restart
// does not prevent a graceful stop. If Wait returns in the meantime, it returns that result and true.
func (t *task) retryWhileUnavailable(ctx context.Context, result <-chan waitResult,
	fn func() error) (waitResult, bool) {
	for attempt := 0; ; attempt++ {
		err := fn()
		if err == nil || errors.Is(err, ErrNotFound) || ctx.Err() != nil {
			return waitResult{}, false
		}
		t.a.log.Warn("cannot signal task", "task", t.name, "error", err)
		if !errors.Is(err, ErrUnavailable) {
			return waitResult{}, false
		}
		t.a.setLastError("cannot stop task %q, retrying: %v", t.name, err)
		if w, ok := awaitExit(ctx, result, retryDelay(attempt)); ok {
			return w, true
		}
	}
}

// awaitExit waits up to d for the result of Wait.
func awaitExit(ctx context.Context, result <-chan waitResult, d time.Duration) (waitResult, bool) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case w := <-result:
		return w, true
	case <-timer.C:
	case <-ctx.Done():
	}
	return waitResult{}, false
}
