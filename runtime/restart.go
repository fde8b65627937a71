package runtime

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// Every voluntary restart follows one procedure:
//
//	pull the image -> grant -> deregister -> shutdown_delay -> kill signal -> start
//
// A task that needs a restart reports it (TaskState.RestartPending). The leader grants it within the group's disruption
// budget by raising the allocation's VariablesIndex. The task then records taskRecord.Restart, which deregisters it and
// stays set until its next run has started. Each step is recorded, so a restarted agent continues the procedure.

// RestartOptions modify a restart that a user requests.
type RestartOptions struct {
	// Queue, if positive, makes the restart wait for the group's disruption budget for at most this long.
	Queue time.Duration
	// NoShutdownDelay skips the shutdown_delay.
	NoShutdownDelay bool
}

// restartRequest is a restart that is waiting for the leader's grant: a user's, or one for a renewed token.
type restartRequest struct {
	Until           int64  // expiry; Unix nanoseconds by timerNow
	NoShutdownDelay bool   `json:",omitempty"`
	Reason          string `json:",omitempty"` // set for a renewed token, whose restart begins at Until at the latest
}

func (q restartRequest) reason() (cause.Code, string) {
	if q.Reason != "" {
		return cause.InputChanged, q.Reason
	}
	return cause.UserRequest, state.RestartByUser
}

func (q restartRequest) valid(now time.Time) bool { return now.UnixNano() < q.Until }

const (
	// maxDeregisterWait limits the wait for the leader to learn that a task is restarting.
	maxDeregisterWait = 3 * time.Second
	// maxUndecidedWait limits the wait for other tasks to find out whether a grant restarts them too.
	maxUndecidedWait = 30 * time.Second
)

// Restart restarts one task of an allocation in place, or all of them if task is "". It returns once they have started
// again or, if the restart has to wait for the disruption budget, as soon as it is queued.
func (r *Runner) Restart(ctx context.Context, allocID, task string, o RestartOptions) error {
	a, err := r.alloc(allocID)
	if err == nil {
		err = a.restart(ctx, task, o)
	}
	if err != nil {
		return fmt.Errorf("restart allocation %s: %w", allocID, err)
	}
	return nil
}

func (a *alloc) restart(ctx context.Context, name string, o RestartOptions) error {
	tasks, err := a.activeTasks(name)
	if err != nil {
		return err
	}
	if name != "" && tasks[0].record().Phase == phaseDead {
		return fmt.Errorf("task %q has already finished: %w", name, ErrNotRunning)
	}
	if slices.ContainsFunc(tasks, func(t *task) bool { return a.record().runsOnce(t.name) }) {
		return fmt.Errorf("a before_deploy command runs only once; deploy the job again instead: %w", ErrCannotRestart)
	}
	if err := a.checkRestart(ctx, tasks); err != nil {
		return err
	}

	queue := o.Queue > 0
	a.saveBestEffort(func(rec *record) {
		for _, t := range tasks {
			rec.setTask(t.name, func(tr *taskRecord) {
				if queue && tr.Phase == phaseRunning && tr.Restart == "" {
					if tr.Requested.Reason == "" {
						tr.Requested.Until = a.r.cfg.timerNow(rec).Add(o.Queue).UnixNano()
					}
					tr.Requested.NoShutdownDelay = o.NoShutdownDelay
				} else {
					tr.beginRestart(cause.UserRequest, state.RestartByUser, o.NoShutdownDelay)
				}
			})
		}
	})
	if queue {
		return nil
	}
	for _, t := range tasks {
		if err := t.awaitRestart(ctx); err != nil {
			return err
		}
	}
	return nil
}

// runsOnce reports whether a task is a before_deploy command, which must not start a second time.
func (r *record) runsOnce(task string) bool {
	o := r.Job.OneOff
	return o != nil && o.Kind == state.OneOffBefore && o.Task == task
}

// awaitRestart waits until a voluntary restart of the task is complete.
func (t *task) awaitRestart(ctx context.Context) error {
	for {
		changed := t.a.recordChanged.wait()
		if t.record().Restart == "" {
			return nil
		}
		select {
		case <-changed:
		case <-t.done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// beginRestart starts the procedure for a running task, and cancels the delay of one that is waiting to be restarted.
// Any other task is about to start anyway, or has finished.
func (tr *taskRecord) beginRestart(c cause.Code, reason string, noDelay bool) {
	if tr.Phase != phaseRunning && (tr.Phase != phasePending || tr.DueAt == 0) {
		return
	}
	if tr.Restart == "" {
		tr.Restart, tr.RestartCause = reason, c
		tr.VoluntaryRestarts++
	}
	tr.NoShutdownDelay = tr.NoShutdownDelay || noDelay
	tr.DueAt = 0
	tr.Requested, tr.TemplateRestart = restartRequest{}, ""
}

// restartCause returns the cause of the voluntary restart in progress, or "".
func (tr taskRecord) restartCause() cause.Code {
	if tr.Restart == "" {
		return ""
	}
	return cause.OfRestart(tr.RestartCause, tr.Restart)
}

// grantRestarts starts the restarts that users have queued. Templates use the grant in templateWatcher.update.
func (r *record) grantRestarts(now time.Time) {
	for name, t := range r.Tasks {
		r.setTask(name, func(tr *taskRecord) {
			if t.Requested.valid(now) || t.Requested.Reason != "" {
				c, reason := t.Requested.reason()
				tr.beginRestart(c, reason, t.Requested.NoShutdownDelay)
			}
			tr.Requested = restartRequest{}
		})
	}
}

// pendingRestart returns the reason why the task is waiting for a grant, or "".
func (tr *taskRecord) pendingRestart(now time.Time) (cause.Code, string) {
	switch {
	case tr.Phase != phaseRunning || tr.Restart != "":
		return "", ""
	case tr.TemplateRestart != "":
		return cause.InputChanged, tr.TemplateRestart
	case tr.Requested.valid(now):
		return tr.Requested.reason()
	}
	return "", ""
}

// handleRestart stops a running task whose voluntary restart has begun.
func (t *task) handleRestart(ctx context.Context, result <-chan waitResult) {
	tr := t.record()
	reason := &killReason{kind: EventRestartSignaled, message: tr.Restart, cause: tr.restartCause()}
	if tr.restartCause() == cause.NodeShutdown {
		reason.kind = EventNodeShutdown
	}
	if !tr.NoShutdownDelay && tr.LeftAt == 0 {
		t.awaitDeregistration()
	}
	if !t.awaitStopOrder() || !t.awaitShutdownOrder() {
		return // the task was killed, or the agent is stopping
	}
	if x, ok := t.shutDown(ctx, result, reason, tr.NoShutdownDelay); ok {
		t.recordExit(ctx, x, t.killed(), tr.Restart)
	}
}

// awaitStopOrder waits until the tasks that restart together with this one, and stop before it, have stopped: as in a
// stop, sidecars outlive the main tasks. It returns false if the task was killed or the agent is stopping.
func (t *task) awaitStopOrder() bool {
	undecided := time.NewTimer(maxUndecidedWait)
	defer undecided.Stop()
	for waitForUndecided := true; ; {
		changed := t.a.recordChanged.wait()
		if !t.a.record().stopsAfterOthers(t.name, waitForUndecided) {
			return true
		}
		select {
		case <-changed:
		case <-undecided.C:
			waitForUndecided = false
		case <-t.killCtx.Done():
			return false
		}
	}
}

// stopsAfterOthers reports whether a running task that stops before the named one is restarting or, with undecided,
// still applying a grant that may restart it.
func (r *record) stopsAfterOthers(name string, undecided bool) bool {
	return slices.ContainsFunc(r.group().Tasks, func(o state.Task) bool {
		tr := r.Tasks[o.Name]
		if !r.stopsBefore(&o, r.task(name)) || tr.Phase != phaseRunning {
			return false
		}
		return tr.Restart != "" || undecided && r.appliedIndex(&o) != r.Alloc.VariablesIndex
	})
}

// awaitDeregistration waits until the leader knows that the task is restarting, so that Config.Linger counts from the
// moment at which other nodes can learn of it. An unreachable leader delays the restart by maxDeregisterWait.
func (t *task) awaitDeregistration() {
	if t.a.r.cfg.Linger == nil || len(t.a.record().group().AllServices()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(t.killCtx, maxDeregisterWait)
	defer cancel()
	t.a.markDirty() // the change may be recorded and not yet marked for reporting
	for {
		acked := t.a.r.acked.wait()
		if t.a.r.isAcked(t.a) {
			return
		}
		select {
		case <-acked:
		case <-ctx.Done():
			return
		}
	}
}

// isAcked reports whether the leader has acknowledged the allocation's latest change.
func (r *Runner) isAcked(a *alloc) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.outbox.isDirty(a)
}
