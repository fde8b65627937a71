package runtime

import (
	"context"
	"time"

	"github.com/drover-io/drover/state"
)

// isPoststop reports whether the task runs after all others. An allocation cannot stop before such a task has ended, so
// it is never retried without a limit.
func (t *task) isPoststop() bool {
	spec := t.a.record().task(t.name)
	return spec != nil && spec.Hook() == state.HookPoststop
}

// startRetryDelay returns how long to wait before retrying a start that failed for a temporary reason. It returns false
// for a poststop task that has been trying for its kill_timeout.
func (t *task) startRetryDelay() (time.Duration, bool) {
	if t.tries == 0 {
		t.firstTry = time.Now()
	}
	delay := backoff(t.tries)
	t.tries++
	if !t.isPoststop() {
		return delay, true
	}
	_, timeout := t.killWith()
	left := timeout - time.Since(t.firstTry)
	return min(delay, left), left > 0
}

// skip gives up on a poststop task that cannot start.
func (t *task) skip(ctx context.Context, cause state.TaskEvent) {
	_, timeout := t.killWith()
	t.set(ctx, func(tr *taskRecord) { tr.Phase = phaseDead }, cause,
		event(EventNotRestarting, "skipped: the poststop task could not start within its kill_timeout of %s",
			short(timeout)))
}

// limitPoststop overrules a restart policy that would retry a poststop task forever.
func limitPoststop(v verdict, p state.RestartPolicy, runs int) verdict {
	if v.restart && runs > p.Attempts {
		return verdict{window: v.window, reason: "a poststop task is not restarted after its attempts are used up"}
	}
	return v
}
