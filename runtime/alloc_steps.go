package runtime

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// Step sets up one prerequisite of the tasks, such as a directory, a cgroup or a network namespace. Both functions must
// be idempotent, because they are called again after a crash, and must undo partial work if ctx is canceled. Host
// resources that a step creates are named after the allocation.
type Step struct {
	Name   string
	Task   string                          // the task that needs the step; "" means all tasks
	Ensure func(ctx context.Context) error // called before every task start; may be nil
	Remove func(ctx context.Context) error // succeeds if there is nothing to remove; may be nil

	// Outdated is set if a previous agent process left the step set up incorrectly. The allocation's tasks then restart
	// once the leader has confirmed it.
	Outdated bool
}

// StepInput describes the allocation to the callbacks in Config.
type StepInput struct {
	Alloc *state.Alloc
	Job   *state.Job // contains only the allocation's group
	Group *state.TaskGroup
	Dir   string // the allocation's directory
	// Started is set once any task of the allocation has run.
	Started bool
	// Spec returns the specification that a task will start with, before Config.Complete is applied.
	Spec func(task string) (TaskSpec, error)
	// Expand interpolates all strings in a JSON value, as in the task's config block.
	Expand func(task string, value any) (any, error)
	// Checks returns the recorded check states of a task. They are cleared when the task starts again.
	Checks func(task string) []state.CheckState
	// Event adds an event to a task, or to all tasks if task is "".
	Event func(task, kind, message string)
	// Refused is set for Config.Probe. A probe calls it if its connection is refused, so that the Runner adds to its
	// output where the tasks listen.
	Refused func(netip.AddrPort)
	// Slow is set for Config.Probe. An HTTP probe calls it if it times out although its connection was accepted.
	Slow func()
	// ClientError is like Slow, for an HTTP probe that fails with a status of 400 to 499.
	ClientError func()
}

// stepInput returns the StepInput for a record.
func (a *alloc) stepInput(rec *record) StepInput {
	started := false
	for _, t := range rec.Tasks {
		started = started || t.State.StartedAt != 0
	}

	return StepInput{
		Alloc: rec.Alloc, Job: rec.Job, Group: rec.group(), Dir: a.dir, Started: started,
		Spec: func(task string) (TaskSpec, error) { return a.baseSpec(rec, task) },
		Expand: func(task string, value any) (any, error) {
			spec, err := a.baseSpec(rec, task)
			if err != nil {
				return nil, err
			}
			return newScope(a.r.cfg.Node(), spec.Env).forTask(rec.task(task)).expandAll(value, "value")
		},
		Checks: func(task string) []state.CheckState { return rec.Tasks[task].State.Checks },
		Event:  a.emitEvent,
	}
}

// emitEvent adds an event to a task, or to all tasks if task is "".
func (a *alloc) emitEvent(task, kind, message string) {
	a.saveBestEffort(func(rec *record) {
		for name := range rec.Tasks {
			if task == "" || name == task {
				rec.setTask(name, func(t *taskRecord) {
					t.State.Events = addEvents(t.State.Events, newEvent(kind, "%s", message))
				})
			}
		}
	})
}

// steps returns the allocation's steps in execution order, with allocation-wide steps first.
func (a *alloc) steps(rec *record) []Step {
	steps := []Step{a.dirStep(rec)}
	if rec.Pod != nil {
		steps = append(steps, a.podStep(rec))
	}
	if rec.Job != nil {
		steps = append(steps, payloadSteps(a.dir, rec.Job, rec.group().Tasks)...)
		steps = append(steps, a.fenceTokenSteps(rec)...)
		steps = append(steps, a.imageVolumeSteps(rec)...)
	}
	if a.r.cfg.Steps != nil && rec.Job != nil {
		steps = append(steps, a.r.cfg.Steps(a.stepInput(rec))...)
	}
	slices.SortStableFunc(steps, func(x, y Step) int {
		switch {
		case x.Task == "" && y.Task != "":
			return -1
		case x.Task != "" && y.Task == "":
			return 1
		}
		return 0
	})
	return steps
}

// ensure runs the allocation-wide steps, which are serialized between tasks, and then the steps of one task.
func (a *alloc) ensure(ctx context.Context, task string) error {
	steps := a.steps(a.record())
	if err := a.ensureShared(ctx, steps); err != nil {
		return err
	}
	return ensureSteps(ctx, steps, task)
}

// ensureShared runs the steps that all tasks need.
func (a *alloc) ensureShared(ctx context.Context, steps []Step) error {
	select { // not a mutex: steps can be slow, and a killed task must not wait for another task's setup
	case a.setupLock <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	err := ensureSteps(ctx, steps, "")
	<-a.setupLock
	return err
}

func ensureSteps(ctx context.Context, steps []Step, task string) error {
	for _, s := range steps {
		if s.Task != task || s.Ensure == nil {
			continue
		}
		if err := s.Ensure(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.Name, wrapDiskFull(err))
		}
	}
	return nil
}

// dirStep returns the step that creates the allocation's directories. Files and logs remain after the allocation
// finishes, for debugging, until the whole directory is removed.
func (a *alloc) dirStep(rec *record) Step {
	return Step{
		Name: "directories",
		Ensure: func(context.Context) error {
			err := makeTaskDirs(a.dir, rec.group().Tasks)
			for _, t := range rec.group().Tasks {
				if err == nil && a.r.cfg.HoldSecrets {
					err = mountSecrets(a.dir, t.Name)
				}
			}
			return err
		},
		Remove: func(context.Context) error {
			if rec.followsDocker() || rec.isFirstReplica() { // its image volumes remain for a successor
				return removeSecrets(a.dir, rec.group().Tasks)
			}

			volumes := filepath.Join(a.dir, volumesName)
			return errors.Join(removeSecrets(a.dir, rec.group().Tasks), safefs.RemoveTree(volumes))
		},
	}
}

// payloadSteps returns the steps that write a dispatch payload for the tasks that request it. The file is rewritten
// before every start.
func payloadSteps(dir string, job *state.Job, tasks []state.Task) []Step {
	var out []Step
	for _, t := range tasks {
		if t.DispatchPayload != nil && job.Payload != "" {
			out = append(out, Step{Name: "dispatch payload", Task: t.Name, Ensure: func(context.Context) error {
				return writePayload(filepath.Join(dir, t.Name, localName), t.DispatchPayload, job.Payload)
			}})
		}
	}
	return out
}

func writePayload(dir string, to *state.DispatchPayload, payload string) error {
	path, err := to.Path()
	if err != nil {
		return err
	}
	data, err := base64.StdEncoding.DecodeString(payload)
	if err != nil {
		return err
	}
	for i, c := range path {
		if c == '/' {
			if err := safefs.Mkdir(dir, path[:i], 0o777); err != nil {
				return fmt.Errorf("create directory %s: %w", path[:i], err)
			}
		}
	}
	f, err := safefs.Open(dir, path, unix.O_CREAT|unix.O_WRONLY|unix.O_TRUNC, 0o644)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if _, err := f.Write(data); err != nil {
		_ = f.Close() // the write error takes precedence
		return err
	}
	return f.Close()
}
