package runtime

import (
	"context"
	"fmt"
	"io"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// ExecCheck runs a script check's command in a task until it exits or ctx is canceled, and returns the exit code. Both
// stdout and stderr are written to out.
func (r *Runner) ExecCheck(ctx context.Context, allocID, task string, command []string, out io.Writer) (int, error) {
	_, t, err := r.runningTask(allocID, task)
	if err != nil {
		return -1, err
	}
	driver, ok := t.driver.driver.(Execer)
	if !ok {
		return -1, fmt.Errorf("the %s driver cannot run commands in a task: %w", t.driver.driver.Name(),
			ErrNotRetryable)
	}
	spec, err := t.commandSpec()
	if err != nil {
		return -1, err
	}
	return driver.Exec(ctx, spec, Command{Args: command, Stdout: out, Stderr: out})
}

// RestartUnwell stops an unhealthy task and leaves the restart to its restart policy. An empty task means all tasks of
// the allocation. It does not block.
func (r *Runner) RestartUnwell(allocID, task, reason string) {
	if a, err := r.alloc(allocID); err == nil {
		a.restartUnhealthy(task, cause.Other, reason)
	}
}

func (a *alloc) restartUnhealthy(task string, c cause.Code, reason string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, t := range a.tasks {
		if task != "" && name != task {
			continue
		}
		select {
		case t.unhealthy <- stopRequest{reason: reason, cause: c}:
		default: // a restart is already requested
		}
	}
}

// forwardUnhealthy turns a failed health check of the current run into a stopRequest.
func (t *task) forwardUnhealthy(ctx context.Context, requests chan<- stopRequest) {
	select {
	case <-t.unhealthy: // discard a request for the previous run
	default:
	}
	select {
	case req := <-t.unhealthy:
		requests <- req
	case <-ctx.Done():
	}
}

// stopRequest stops a running task because of its checks or its templates.
type stopRequest struct {
	reason string
	failed bool // the task has failed permanently; otherwise its restart policy decides
	cause  cause.Code
}

// handleStopRequest terminates the task and records the outcome.
func (t *task) handleStopRequest(ctx context.Context, result <-chan waitResult, req stopRequest) {
	var events []state.TaskEvent
	if !req.failed {
		events = append(events, newCodedEvent(EventRestartSignaled, req.cause, req.reason))
	}
	x, ok := t.terminate(ctx, result, req.reason, events...)
	exited := t.exitEvent(x)
	switch {
	case !ok:
	case req.failed:
		t.persist(ctx, func(tr *taskRecord) {
			tr.Phase = phaseDead
			tr.State.FinishedAt = exited.Time
			tr.State.Failed = true
			tr.Why = req.reason
		}, exited, newEvent(EventNotRestarting, "fail_on_error is set for its change_script"))
	case t.killed() != nil:
		t.recordExit(ctx, x, t.killed(), req.reason)
	default:
		t.applyRestartPolicy(ctx, req.reason, func(tr *taskRecord) { tr.State.FinishedAt = exited.Time }, exited)
	}
}
