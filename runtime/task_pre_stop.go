package runtime

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	eventPreStop       = "Pre-Stop"
	eventPreStopFailed = "Pre-Stop Failed"

	// minSignalTime is how long a task gets to handle its kill signal if pre_stop has used up its kill timeout.
	minSignalTime = 2 * time.Second
)

// terminate runs the task's pre_stop and then kills it, which share its kill timeout. It returns false if ctx is
// canceled first, in which case the next agent process continues.
func (t *task) terminate(ctx context.Context, result <-chan waitResult, reason string,
	events ...state.TaskEvent) (Exit, bool) {
	_, timeout := t.killSettings()
	hook := t.pendingPreStop()
	if hook == nil || timeout == 0 {
		return t.kill(ctx, result, timeout, reason, events...)
	}

	action := "running " + hook.Command
	if hook.Command == "" {
		action = "sleeping for " + formatDuration(hook.Sleep)
	}
	t.a.saveBestEffort(t.change(nil, append(events, newEvent(eventPreStop, "%s", action))...))

	deadline := time.Now().Add(timeout)
	if w, exited := t.awaitPreStop(ctx, result, hook, timeout); exited || ctx.Err() != nil {
		return w.exitOrUnknown(), ctx.Err() == nil
	}
	return t.kill(ctx, result, max(time.Until(deadline), min(timeout, minSignalTime)), reason)
}

// pendingPreStop returns the task's pre_stop, unless it has finished in this run or would delay a singleton's fencing.
func (t *task) pendingPreStop() *state.PreStop {
	spec, tr := t.a.record().task(t.name), t.record()
	if spec == nil || tr.PreStopRun == tr.Runs || t.leaseLapsed() {
		return nil
	}
	return spec.PreStop
}

// awaitPreStop runs a pre_stop and records its outcome. If the task exits first, it returns the result and true.
func (t *task) awaitPreStop(ctx context.Context, result <-chan waitResult, hook *state.PreStop,
	timeout time.Duration) (waitResult, bool) {
	hookCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- t.runPreStop(hookCtx, hook) }() // ends with hookCtx; a slow driver must not delay the signal

	var err error
	select {
	case w := <-result:
		return w, true
	case err = <-done:
	case <-t.lapsed:
		err = errNoLease
	case <-t.a.r.graceOver:
		err = errors.New(shutdownReason)
	case <-time.After(timeout):
		if hook.Sleep != timeout {
			err = fmt.Errorf("not finished within the kill timeout of %s", formatDuration(timeout))
		}
	case <-ctx.Done():
	}

	var events []state.TaskEvent
	if err != nil {
		events = append(events, newEvent(eventPreStopFailed, "%v", t.a.redact(err)))
	}
	if ctx.Err() == nil {
		t.a.saveBestEffort(t.change(func(tr *taskRecord) { tr.PreStopRun = tr.Runs }, events...))
	}
	return waitResult{}, false
}

func (t *task) runPreStop(ctx context.Context, hook *state.PreStop) error {
	if hook.Command == "" {
		return pause.For(ctx, hook.Sleep)
	}

	command, err := t.a.expandWithSecrets(t.name, append([]string{hook.Command}, hook.Args...))
	if err != nil {
		return withoutErrorClass(err)
	}

	output := capped.Tail(4 << 10)
	code, err := t.a.r.ExecCheck(ctx, t.a.id, t.name, wordsOf(command), output)
	if err == nil && code != 0 {
		return fmt.Errorf("exit code %d%s", code, t.scriptOutput(output))
	}
	return err
}
