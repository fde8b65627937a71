package runtime

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// killGrace is how long the kernel, and a driver, get to end a task after SIGKILL.
const killGrace = 5 * time.Second

// killReason is the cause with which a task's context ends when it is killed. The first one counts.
type killReason struct {
	kind    string // type of an event that says why; "" for none
	message string
}

func (k *killReason) Error() string { return k.message }

// killed says why the task is to end, nil when it is not.
func (t *task) killed() *killReason {
	var k *killReason
	if errors.As(context.Cause(t.work), &k) {
		return k
	}
	return nil
}

// die ends a task that does not run.
func (t *task) die(ctx context.Context, why *killReason) {
	var events []state.TaskEvent
	if why.kind != "" {
		events = append(events, event(why.kind, "%s", why.message))
	}
	t.set(ctx, func(tr *taskRecord) { tr.Phase = phaseDead }, append(events, event(EventKilled,
		"killed before it started: %s", why.message))...)
}

// waited is what Driver.Wait returned.
type waited struct {
	exit Exit
	err  error
}

// watch waits until the task has ended, or is to end, and records how it did.
func (t *task) watch(ctx context.Context) {
	if t.driver == nil {
		t.a.setTrouble("driver of task %q is not on this node any more", t.name)
		<-t.work.Done()
		if why := t.killed(); why != nil {
			t.die(ctx, why)
		}
		return
	}
	wctx, cancel := context.WithCancel(ctx)
	tending, rest := context.WithCancel(wctx)
	result := make(chan waited, 1)
	requests := make(chan stopRequest, 2)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		x, err := t.driver.driver.Wait(wctx, t.id)
		result <- waited{exit: x, err: err}
	})
	if t.record().Restart == "" {
		wg.Go(func() { t.watchTemplates(tending, requests) })
		wg.Go(func() { t.heed(tending, requests) })
	}
	defer rest()
	for {
		changed := t.a.recorded.wait()
		if t.record().Restart != "" && t.work.Err() == nil {
			rest()
			t.restart(ctx, result)
			return
		}
		select {
		case <-changed:
			continue
		case w := <-result:
			t.finished(ctx, w)
		case <-t.work.Done():
			rest()
			if why := t.killed(); why != nil {
				t.end(ctx, result, why)
			}
		case req := <-requests:
			rest()
			t.stopFor(ctx, result, req)
		}
		return
	}
}

// finished records a task that has exited on its own. If the driver could not tell, it records nothing, and the caller
// watches the task again.
func (t *task) finished(ctx context.Context, w waited) {
	if w.err == nil || errors.Is(w.err, ErrNotFound) {
		t.exited(ctx, w.known(), nil, t.record().Restart)
	} else if ctx.Err() == nil {
		t.a.log.Warn("cannot wait for task, trying again", "task", t.name, "error", w.err)
		_ = pause.For(ctx, backoff(0))
	}
}

// known is the exit, unknown when the driver has no such task any more.
func (w waited) known() Exit {
	if w.err != nil {
		return Exit{Unknown: true, At: time.Now()}
	}
	return w.exit
}

// killed is the exit of a task that was sent SIGKILL: it did not end of what the kernel had killed for memory before.
func (w waited) killed() Exit {
	x := w.known()
	x.OOM = false
	return x
}

// terminate ends a running task: its kill signal, after its kill timeout SIGKILL, and what survives that is removed. It
// returns false when ctx ended first: the next life of the agent goes on.
func (t *task) terminate(ctx context.Context, result <-chan waited, why string, events ...state.TaskEvent) (Exit,
	bool) {
	sig, timeout := t.killWith()
	if sig == 0 {
		ask := func() (err error) { sig, err = t.driver.stopSignal(ctx, t.id); return err }
		if w, ok := t.insist(ctx, result, ask); ok || ctx.Err() != nil {
			return w.known(), ctx.Err() == nil
		}
		sig = cmp.Or(sig, syscall.SIGTERM)
	}
	t.a.note(t.change(nil, append(events, event(EventKilling, "sent %s, SIGKILL follows after %s: %s", signalName(sig),
		short(timeout), why))...))
	if w, ok := t.signal(ctx, sig, result); ok {
		return w.known(), ctx.Err() == nil
	}
	if w, ok := receive(ctx, result, timeout); ok {
		return w.known(), ctx.Err() == nil
	}
	if ctx.Err() != nil {
		return Exit{}, false
	}
	if w, ok := t.signal(ctx, syscall.SIGKILL, result); ok {
		return w.killed(), ctx.Err() == nil
	}
	if w, ok := receive(ctx, result, killGrace); ok {
		return w.killed(), ctx.Err() == nil
	}
	if !t.remove(ctx) {
		return Exit{}, false
	}
	if w, ok := receive(ctx, result, killGrace); ok {
		return w.killed(), ctx.Err() == nil
	}
	return Exit{Unknown: true, At: time.Now()}, ctx.Err() == nil
}

// killWith is the task's kill signal and timeout; 0 means that its job leaves the signal to the task.
func (t *task) killWith() (syscall.Signal, time.Duration) {
	spec := t.a.record().task(t.name)
	if spec == nil {
		return 0, sweepTimeout
	}
	sig, err := parseSignal(spec.KillSignal)
	if err != nil {
		sig = syscall.SIGTERM // it could not have started with that; the rows have changed since
	}
	if spec.KillSignal == "" {
		sig = 0
	}
	return sig, max(0, min(spec.KillTimeout, t.a.r.cfg.MaxKillTimeout))
}

// signal sends a signal.
func (t *task) signal(ctx context.Context, sig syscall.Signal, result <-chan waited) (waited, bool) {
	return t.insist(ctx, result, func() error { return t.driver.driver.Signal(ctx, t.id, sig) })
}

// insist does a part of stopping the task, again and again while the driver is not available: the task must not lose
// its chance to end well because a daemon is being restarted. It returns what Wait said, when it said something
// meanwhile.
func (t *task) insist(ctx context.Context, result <-chan waited, do func() error) (waited, bool) {
	for try := 0; ; try++ {
		err := do()
		if err == nil || errors.Is(err, ErrNotFound) || ctx.Err() != nil {
			return waited{}, false
		}
		t.a.log.Warn("cannot signal task", "task", t.name, "error", err)
		if !errors.Is(err, ErrUnavailable) {
			return waited{}, false
		}
		t.a.setTrouble("cannot stop task %q, retrying: %v", t.name, err)
		if w, ok := receive(ctx, result, backoff(try)); ok {
			return w, true
		}
	}
}

// receive waits for a result for at most d.
func receive(ctx context.Context, result <-chan waited, d time.Duration) (waited, bool) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case w := <-result:
		return w, true
	case <-timer.C:
	case <-ctx.Done():
	}
	return waited{}, false
}
