package runtime

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/drover-io/drover/state"
)

// Runs is how often a task was started, 0 while it does not run. "" means all tasks of the allocation but those that
// run once, before or after the others: the sum, 0 while one does not run.
func (r *Runner) Runs(allocID, task string) int {
	a, err := r.alloc(allocID)
	if err != nil {
		return 0
	}
	rec := a.record()
	if rec == nil {
		return 0
	}
	runs := 0
	for _, spec := range rec.group().Tasks {
		if task != "" && spec.Name != task || task == "" && spec.OneShot() {
			continue
		}
		t := rec.Tasks[spec.Name]
		if t.Phase != phaseRunning {
			return 0
		}
		runs += t.Runs
	}
	return runs
}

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
	a, err := r.alloc(allocID)
	if err != nil {
		return // it has ended meanwhile
	}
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
func (t *task) heed(ctx context.Context, wishes chan<- wish) {
	select {
	case <-t.unwell: // that was the run before
	default:
	}
	select {
	case why := <-t.unwell:
		wishes <- wish{why: why, unwell: true}
	case <-ctx.Done():
	}
}

// NoteChecks has the leader told how the checks of a task stand. An event says what has changed, unless kind is "". The
// next life of the agent begins with it: whoever serves goes on serving.
func (r *Runner) NoteChecks(allocID, task string, checks []state.CheckState, kind, message string) {
	a, err := r.alloc(allocID)
	if err != nil || a.record() == nil {
		return // it has ended meanwhile
	}
	checks, message = slices.Clone(checks), a.secrets.hide(message)
	for i := range checks {
		checks[i].Output = state.PlainText(a.secrets.hide(checks[i].Output), state.MaxCheckOutput)
	}
	a.note(func(rec *record) {
		if _, ok := rec.Tasks[task]; !ok {
			return
		}
		rec.setTask(task, func(t *taskRecord) {
			t.State.Checks = checks
			if kind != "" {
				t.State.Events = addEvents(t.State.Events, event(kind, "%s", message))
			}
		})
	})
}
