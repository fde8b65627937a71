package state

import (
	"slices"
	"time"
)

// Hooks of a Lifecycle.
const (
	HookPrestart  = "prestart"  // before the main tasks
	HookPoststart = "poststart" // once all main tasks are running
	HookPoststop  = "poststop"  // after all other tasks have exited, successfully or not
)

// Lifecycle determines when a task runs relative to the main tasks of its group.
type Lifecycle struct {
	Hook    string // HookPrestart, HookPoststart or HookPoststop
	Sidecar bool   `json:",omitempty"` // runs alongside the main tasks and is stopped after them
	After   string `json:",omitempty"` // the prestart task that precedes this one; from level 5 on
}

// Hook returns the task's lifecycle hook, or "" for a main task.
func (t *Task) Hook() string {
	if t.Lifecycle == nil {
		return ""
	}
	return t.Lifecycle.Hook
}

// Sidecar reports whether the task runs alongside the main tasks.
func (t *Task) Sidecar() bool { return t.Lifecycle != nil && t.Lifecycle.Sidecar }

// OneShot reports whether the task runs once, before or after the main tasks, whatever the type of its job.
func (t *Task) OneShot() bool { return t.Lifecycle != nil && !t.Lifecycle.Sidecar }

// MainTask returns the first main task of the group, or nil.
func (g *TaskGroup) MainTask() *Task {
	if i := slices.IndexFunc(g.Tasks, func(t Task) bool { return t.Hook() == "" }); i >= 0 {
		return &g.Tasks[i]
	}
	return nil
}

// TasksBefore returns the tasks that t follows through lifecycle.after, nearest first.
func (g *TaskGroup) TasksBefore(t *Task) (before []*Task) {
	for t.Lifecycle != nil && t.Lifecycle.After != "" && len(before) < maxTasks { // an invalid job may have a cycle
		if t = g.Task(t.Lifecycle.After); t == nil {
			break
		}
		before = append(before, t)
	}
	return before
}

// runsOnce reports whether a task runs once, before or after the main tasks.
func (g *TaskGroup) runsOnce(task string) bool {
	return g != nil && slices.ContainsFunc(g.Tasks, func(t Task) bool { return t.Name == task && t.OneShot() })
}

// hasLifecycle reports whether the group needs level 3 for the order in which its tasks start and stop.
func (g *TaskGroup) hasLifecycle() bool {
	return g.hasShutdownDelay() || slices.ContainsFunc(g.Tasks, func(t Task) bool { return t.Lifecycle != nil })
}

// maxShutdownDelay prevents a typo from holding a node's resources indefinitely.
const maxShutdownDelay = 24 * time.Hour

func (v validation) shutdownDelay(d time.Duration) {
	if d < 0 || d > maxShutdownDelay {
		v.errorf("shutdown_delay", "must be between 0s and %s, got %s", maxShutdownDelay, d)
	}
}

func (v validation) lifecycle(t *Task) {
	l := t.Lifecycle
	if l == nil {
		return
	}
	switch {
	case l.Hook != HookPrestart && l.Hook != HookPoststart && l.Hook != HookPoststop:
		v.errorf("lifecycle.hook", "must be %q, %q or %q, got %q", HookPrestart, HookPoststart, HookPoststop, l.Hook)
	case l.Hook == HookPoststop && l.Sidecar:
		v.errorf("lifecycle.sidecar", "a %s task cannot be a sidecar; remove sidecar", HookPoststop)
	}
	if t.Leader && l.Hook == HookPoststop {
		v.errorf("leader", "a %s task cannot be the leader; remove leader", HookPoststop)
	}
	if t.OneShot() && slices.ContainsFunc(t.Services, func(s Service) bool { return len(s.Checks) > 0 }) {
		v.errorf("service", "a task that runs once cannot have health checks; set sidecar = true, or remove the checks")
	}
}

func (v validation) startOrder(t *Task, g *TaskGroup) {
	const at = "lifecycle.after"
	if t.Lifecycle == nil || t.Lifecycle.After == "" {
		return
	}

	after := truncate(t.Lifecycle.After, maxNameBytes)
	switch before := g.TasksBefore(t); {
	case t.Hook() != HookPrestart:
		v.errorf(at, "applies only to %s tasks; remove it", HookPrestart)
	case len(before) == 0:
		v.taskOf(at, t.Lifecycle.After, g)
	case before[0].Hook() != HookPrestart:
		v.errorf(at, "must name a %s task, and %q is not one", HookPrestart, after)
	case slices.Contains(before, t):
		v.errorf(at, "waiting for %q forms a cycle; remove after from the task that should start first", after)
	}
}

// skipShutdownDelay marks an allocation to stop without its shutdown_delay and returns its row. An allocation without a
// delay is left unchanged.
func (t *tx) skipShutdownDelay(a *Alloc) *Alloc {
	j := t.next.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if a.NoShutdownDelay || a.TerminalClient() || j == nil || !j.Group(a.TaskGroup).hasShutdownDelay() {
		return a
	}
	row := *a
	row.NoShutdownDelay = true
	t.putAlloc(&row)
	return &row
}

func (t *tx) skipJobShutdownDelay(namespace, id string) {
	for _, a := range slices.Collect(t.next.AllocsByJob(namespace, id)) {
		t.skipShutdownDelay(a)
	}
}

func (g *TaskGroup) hasShutdownDelay() bool {
	return g != nil && (g.ShutdownDelay != 0 || slices.ContainsFunc(g.Tasks, func(t Task) bool {
		return t.ShutdownDelay != 0
	}))
}
