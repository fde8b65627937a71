package runtime

import (
	"context"
	"fmt"
	"io"

	"github.com/drover-io/drover/state"
)

// ExecCheck runs the command of a check in a task, until it or ctx has ended. Both outputs go to out.
func (r *Runner) ExecCheck(ctx context.Context, allocID, task string, command []string, out io.Writer) (int, error) {
	a, t, err := r.running(allocID, task)
	if err != nil {
		return -1, err
	}
	driver, ok := t.driver.driver.(Execer)
	if !ok {
		return -1, fmt.Errorf("the %s driver cannot run commands in a task: %w", t.driver.driver.Name(),
			ErrNotRetryable)
	}
	spec, err := a.spec(t.name)
	if err != nil {
		return -1, err
	}
	return driver.Exec(ctx, spec, Command{Args: command, Stdout: out, Stderr: out})
}

// RestartUnwell has a task stopped that does not work, and started again by its restart policy; "" means all tasks of
// the allocation. It does not wait.
func (r *Runner) RestartUnwell(allocID, task, why string) {
	if a, err := r.alloc(allocID); err == nil {
		a.restartUnhealthy(task, why)
	}
}

func (a *alloc) restartUnhealthy(task, why string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, t := range a.tasks {
		if task != "" && name != task {
			continue
		}
		select {
		case t.unwell <- why:
		default: // it is asked already
		}
	}
}

// heed passes on that a running task does not work.
func (t *task) heed(ctx context.Context, requests chan<- stopRequest) {
	select {
	case <-t.unwell: // that was the run before
	default:
	}
	select {
	case why := <-t.unwell:
		requests <- stopRequest{why: why}
	case <-ctx.Done():
	}
}

// stopRequest stops a running task because of its checks or its templates.
type stopRequest struct {
	why    string
	failed bool // the task has failed permanently; otherwise its restart policy decides
}

// stopFor carries out a stopRequest.
func (t *task) stopFor(ctx context.Context, result <-chan waited, req stopRequest) {
	var events []state.TaskEvent
	if !req.failed {
		events = append(events, event(EventRestartSignaled, "%s", req.why))
	}
	x, ok := t.terminate(ctx, result, req.why, events...)
	ended := exitEvent(x)
	switch {
	case !ok:
	case req.failed:
		t.set(ctx, func(tr *taskRecord) {
			tr.Phase = phaseDead
			tr.State.FinishedAt = ended.Time
			tr.State.Failed = true
			tr.Why = req.why
		}, ended, event(EventNotRestarting, "fail_on_error is set for its change_script"))
	case t.killed() != nil:
		t.exited(ctx, x, t.killed(), req.why)
	default:
		t.again(ctx, req.why, func(tr *taskRecord) { tr.State.FinishedAt = ended.Time }, ended)
	}
}
