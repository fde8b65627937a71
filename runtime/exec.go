package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/state"
)

// Errors of commands that run inside tasks; test for them with errors.Is.
var (
	// ErrNoCommand means that the program does not exist in the task.
	ErrNoCommand = errors.New("no such program")
	// ErrBadCommand means that the program exists but cannot be executed.
	ErrBadCommand = errors.New("the program cannot be executed")
	// ErrBusy means that the node has reached its limit of concurrent operations.
	ErrBusy = errors.New("too many are running already")
	// ErrNotRunning means that the task is not running.
	ErrNotRunning = errors.New("the task is not running")
)

// MaxCommands limits the commands that run concurrently inside the tasks of a node.
const MaxCommands = 16

// Execer is implemented by drivers that can run an additional command inside a running task.
type Execer interface {
	// Exec runs a command with the namespaces, limits and user of the task that spec describes. Canceling ctx kills the
	// command and its descendants. All output has been written when Exec returns. It returns ErrNotFound if the task is
	// not running, and ErrNoCommand or ErrBadCommand if the command cannot start.
	Exec(ctx context.Context, spec TaskSpec, cmd Command) (exitCode int, err error)
}

// Command is a command to run inside a task.
type Command struct {
	Args   []string
	User   string        // replaces the user of a container; like state.Task.User
	TTY    bool          // allocate a terminal; all output then goes to Stdout
	Stdin  io.ReadCloser // nil means empty; Exec closes it and waits for a pending Read
	Stdout io.Writer
	Stderr io.Writer
	Size   TTYSize        // initial terminal size; zero if unknown
	Resize <-chan TTYSize // terminal size changes
}

// TTYSize is the size of a terminal in characters.
type TTYSize struct{ Rows, Columns int }

// CommandMark is the prefix of the environment entry that identifies a command's descendants, so that they can be
// killed. It is followed by "<node ID>/<session ID>".
const CommandMark = "DROVER_COMMAND="

// Exec checks that a command can run inside a task and returns a function that runs it. task may be "" if the
// allocation has only one. The function returns ErrBusy if MaxCommands are already running on the node.
func (r *Runner) Exec(allocID, task string, cmd Command) (func(context.Context, Command) (int, error), error) {
	if a, err := r.alloc(allocID); err == nil {
		a.idle.extend()
	}

	a, t, err := r.runningTask(allocID, task)
	if err != nil {
		return nil, fmt.Errorf("run a command in allocation %s: %w", allocID, err)
	}
	driver, ok := t.driver.driver.(Execer)
	if !ok {
		return nil, fmt.Errorf("run a command in allocation %s: the %s driver does not support it: %w", allocID,
			t.driver.driver.Name(), ErrNotRetryable)
	}
	if len(cmd.Args) == 0 || cmd.Args[0] == "" {
		return nil, fmt.Errorf("run a command in allocation %s: no command given: %w", allocID, ErrNotRetryable)
	}
	if cmd.User != "" && CanonicalDriver(a.record().task(t.name).Driver) != CanonicalDriver("docker") {
		return nil, fmt.Errorf("run a command in allocation %s: only a command in a container can have another "+
			"user: %w", allocID, ErrNotRetryable)
	}
	return func(ctx context.Context, streams Command) (int, error) {
		if !r.commands.acquire(MaxCommands) {
			return -1, fmt.Errorf("%d commands are running in the tasks of this node: %w", MaxCommands, ErrBusy)
		}
		defer r.commands.release()
		a.idle.add(1)
		defer a.idle.add(-1)
		a.endSilence()

		spec, err := t.commandSpec()
		if err != nil {
			return -1, err
		}
		streams.Args, streams.TTY, streams.User = cmd.Args, cmd.TTY, cmd.User
		if streams.Stdout == nil {
			streams.Stdout = discard{}
		}
		if streams.Stderr == nil {
			streams.Stderr = discard{}
		}
		a.log.Info("running a command in a task", "task", t.name, "program", cmd.Args[0], "tty", cmd.TTY,
			"user", cmd.User)
		return driver.Exec(ctx, spec, streams)
	}, nil
}

// commandSpec returns the specification for a command inside the task, or an error if none may start.
func (t *task) commandSpec() (TaskSpec, error) {
	if err := t.a.checkLease(); err != nil {
		return TaskSpec{}, fmt.Errorf("%w: %w", ErrNotRunning, err)
	}
	return t.a.spec(t.name)
}

type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }

// limiter limits the number of concurrent operations.
type limiter struct{ n atomic.Int64 }

func (l *limiter) acquire(limit int64) bool {
	if l.n.Add(1) > limit {
		l.n.Add(-1)
		return false
	}
	return true
}

func (l *limiter) release() { l.n.Add(-1) }

// runningTask returns a running task. name may be "" if the allocation has only one task.
func (r *Runner) runningTask(allocID, name string) (*alloc, *task, error) {
	a, err := r.alloc(allocID)
	if err != nil {
		return nil, nil, err
	}
	rec := a.record()
	if rec == nil {
		return nil, nil, ErrNotRunning
	}
	if name == "" {
		tasks := rec.group().Tasks
		if len(tasks) != 1 {
			return nil, nil, fmt.Errorf("specify one of the tasks %s: %w", taskNames(tasks), ErrNotRetryable)
		}
		name = tasks[0].Name
	}
	if rec.task(name) == nil {
		return nil, nil, fmt.Errorf("task %q does not exist (tasks: %s): %w", name, taskNames(rec.group().Tasks),
			ErrNotFound)
	}
	a.mu.Lock()
	t := a.tasks[name]
	a.mu.Unlock()
	if t == nil || t.driver == nil || rec.Tasks[name].Phase != phaseRunning {
		return nil, nil, fmt.Errorf("task %q is %s: %w", name, rec.Tasks[name].State.State, ErrNotRunning)
	}
	return a, t, nil
}

func taskNames(tasks []state.Task) string { return strings.Join(namesOf(tasks), ", ") }

// SignalTask sends a signal, given by name or number, to one task, or to all running tasks if name is "".
func (r *Runner) SignalTask(ctx context.Context, allocID, name, signal string) error {
	sig, err := ParseSignal(signal)
	if err != nil {
		return fmt.Errorf("signal allocation %s: %w", allocID, err)
	}
	names := []string{name}
	if name == "" {
		a, err := r.alloc(allocID)
		if err != nil {
			return fmt.Errorf("signal allocation %s: %w", allocID, err)
		}
		if names = a.runningTasks(); len(names) == 0 {
			return fmt.Errorf("signal allocation %s: %w", allocID, ErrNotRunning)
		}
	}
	for _, name := range names {
		a, t, err := r.runningTask(allocID, name)
		if err == nil {
			err = t.driver.driver.Signal(ctx, t.id, sig)
		}
		if errors.Is(err, ErrNotFound) && a != nil {
			err = fmt.Errorf("task %q has just exited: %w", t.name, ErrNotRunning)
		}
		if err != nil {
			return fmt.Errorf("signal allocation %s: %w", allocID, err)
		}
		a.saveBestEffort(t.change(nil, newEvent(EventSignaling, "user sent %s", signalName(sig))))
	}
	return nil
}

// runningTasks returns the names of the running tasks, in job order.
func (a *alloc) runningTasks() []string {
	rec := a.record()
	if rec == nil {
		return nil
	}
	var names []string
	for _, t := range rec.group().Tasks {
		if rec.Tasks[t.Name].Phase == phaseRunning {
			names = append(names, t.Name)
		}
	}
	return names
}

// KillMarked kills all visible processes that have an environment entry starting with mark, and waits until none
// remain. It also finds processes that have detached from their parent, session or terminal. It misses only those that
// overwrite their own environment.
func KillMarked(ctx context.Context, mark string) error { return proc.KillMarked(ctx, mark) }
