package runtime

import (
	"context"
	"encoding/base64"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// Step is one thing that must be there before tasks start: a directory, a cgroup, a network namespace. Both functions
// are idempotent, are called again after crashes, and undo themselves as far as they got when ctx ends. What they make
// on the host is named by the allocation.
type Step struct {
	Name   string
	Task   string                          // only this task needs it; "" means all
	Ensure func(ctx context.Context) error // called before every start of a task; nil means nothing to do
	Remove func(ctx context.Context) error // no error when there is nothing; nil means nothing to do
}

// StepInput is what steps are made from.
type StepInput struct {
	Alloc *state.Alloc
	Job   *state.Job // with the allocation's group only
	Group *state.TaskGroup
	Dir   string // the allocation's directory
	// Spec is a task's specification as it will be started, without what Config.Complete adds.
	Spec func(task string) (TaskSpec, error)
	// Expand replaces the expressions in all strings of a JSON value as in the config block of a task.
	Expand func(task string, value any) (any, error)
	// Checks are how the checks of a task stood when the agent was last here; none when it has been started since.
	Checks func(task string) []state.CheckState
	// Event adds an event to a task, "" means to all of them.
	Event func(task, kind, message string)
}

// stepInput makes the input of steps from a record.
func (a *alloc) stepInput(rec *record) StepInput {
	return StepInput{
		Alloc: rec.Alloc, Job: rec.Job, Group: rec.group(), Dir: a.dir,
		Spec: func(task string) (TaskSpec, error) { return a.bareSpec(rec, task) },
		Expand: func(task string, value any) (any, error) {
			spec, err := a.bareSpec(rec, task)
			if err != nil {
				return nil, err
			}
			return newScope(a.r.cfg.Node(), spec.Env).expandAll(value, "value")
		},
		Checks: func(task string) []state.CheckState { return rec.Tasks[task].State.Checks },
		Event:  a.tell,
	}
}

// tell adds an event to a task, "" means to all of them.
func (a *alloc) tell(task, kind, message string) {
	a.note(func(rec *record) {
		for name := range rec.Tasks {
			if task == "" || name == task {
				rec.setTask(name, func(t *taskRecord) {
					t.State.Events = addEvents(t.State.Events, event(kind, "%s", message))
				})
			}
		}
	})
}

// steps lists the allocation's steps in order: those of the whole allocation first.
func (a *alloc) steps(rec *record) []Step {
	steps := []Step{a.dirStep(rec)}
	if rec.Job != nil {
		steps = append(steps, payloadSteps(a.dir, rec.Job, rec.group().Tasks)...)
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

// ensure does the steps of the whole allocation, one task at a time, then those of one task.
func (a *alloc) ensure(ctx context.Context, task string) error {
	steps := a.steps(a.record())
	select { // not a mutex: steps may take long, and a killed task must not wait for its sibling's
	case a.ensuring <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	err := ensureSteps(ctx, steps, "")
	<-a.ensuring
	if err != nil {
		return err
	}
	return ensureSteps(ctx, steps, task)
}

func ensureSteps(ctx context.Context, steps []Step, task string) error {
	for _, s := range steps {
		if s.Task != task || s.Ensure == nil {
			continue
		}
		if err := s.Ensure(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.Name, explainDisk(err))
		}
	}
	return nil
}

// dirStep is the allocation's directories. When it ends, its files and logs stay for those who want to know why, and go
// with the directory.
func (a *alloc) dirStep(rec *record) Step {
	return Step{
		Name: "directories",
		Ensure: func(context.Context) error {
			err := makeTaskDirs(a.dir, rec.group().Tasks)
			for _, t := range rec.group().Tasks {
				if err == nil && a.r.cfg.HoldSecrets {
					err = holdSecrets(a.dir, t.Name)
				}
			}
			return err
		},
		Remove: func(context.Context) error {
			return removeSecrets(a.dir, rec.group().Tasks)
		},
	}
}

// payloadSteps write the payload of a dispatch where its tasks want it: anew for each start, whatever the
// last one left.
func payloadSteps(dir string, job *state.Job, tasks []state.Task) []Step {
	var out []Step
	for _, t := range tasks {
		if t.DispatchPayload != nil && job.Payload != "" {
			out = append(out, Step{Name: "payload of the dispatch", Task: t.Name, Ensure: func(context.Context) error {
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
				return fmt.Errorf("make directory %s: %w", path[:i], err)
			}
		}
	}
	f, err := safefs.Open(dir, path, unix.O_CREAT|unix.O_WRONLY|unix.O_TRUNC, 0o644)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if _, err := f.Write(data); err != nil {
		_ = f.Close() // the first error counts
		return err
	}
	return f.Close()
}
