package state

import (
	"slices"
	"time"
)

// Hooks of a Lifecycle.
const (
	HookPrestart  = "prestart"  // before the main tasks
	HookPoststart = "poststart" // once all main tasks run
	HookPoststop  = "poststop"  // after all others have ended, however they did
)

// Lifecycle says when a task runs that is not a main task of its group.
type Lifecycle struct {
	Hook    string // HookPrestart, HookPoststart or HookPoststop
	Sidecar bool   `json:",omitempty"` // it runs beside the main tasks, and is stopped after them
}

// Hook is when the task runs; "" for a main task.
func (t *Task) Hook() string {
	if t.Lifecycle == nil {
		return ""
	}
	return t.Lifecycle.Hook
}

// Sidecar reports whether the task runs beside the main tasks.
func (t *Task) Sidecar() bool { return t.Lifecycle != nil && t.Lifecycle.Sidecar }

// OneShot reports whether the task runs once, before or after the main tasks, whatever the type of its job.
func (t *Task) OneShot() bool { return t.Lifecycle != nil && !t.Lifecycle.Sidecar }

// MainTask is the first main task of the group; nil when it has no task.
func (g *TaskGroup) MainTask() *Task {
	if i := slices.IndexFunc(g.Tasks, func(t Task) bool { return t.Hook() == "" }); i >= 0 {
		return &g.Tasks[i]
	}
	return nil
}

// runsOnce reports whether a task runs once, before or after the main tasks.
func (g *TaskGroup) runsOnce(task string) bool {
	return g != nil && slices.ContainsFunc(g.Tasks, func(t Task) bool { return t.Name == task && t.OneShot() })
}

// hasLifecycle reports whether the group needs level 3 for the order in which its tasks start and stop.
func (g *TaskGroup) hasLifecycle() bool {
	return g.lingers() || slices.ContainsFunc(g.Tasks, func(t Task) bool { return t.Lifecycle != nil })
}

// maxShutdownDelay keeps a typing error from holding a node's resources for ever.
const maxShutdownDelay = 24 * time.Hour

func (v validation) shutdownDelay(d time.Duration) {
	if d < 0 || d > maxShutdownDelay {
		v.refuse("shutdown_delay", "must be 0s to %s, is %s", maxShutdownDelay, d)
	}
}

func (v validation) lifecycle(t *Task) {
	l := t.Lifecycle
	if l == nil {
		return
	}
	switch {
	case l.Hook != HookPrestart && l.Hook != HookPoststart && l.Hook != HookPoststop:
		v.refuse("lifecycle.hook", "must be %q, %q or %q, is %q", HookPrestart, HookPoststart, HookPoststop, l.Hook)
	case l.Hook == HookPoststop && l.Sidecar:
		v.refuse("lifecycle.sidecar", "a %s task has nothing to run beside; leave sidecar out", HookPoststop)
	}
	if t.Leader {
		v.refuse("leader", "only a main task can be the leader; remove leader or the lifecycle block")
	}
	if t.OneShot() && slices.ContainsFunc(t.Services, func(s Service) bool { return len(s.Checks) > 0 }) {
		v.refuse("service", "a task that runs once cannot be checked; set sidecar = true, or remove its checks")
	}
}

// rush has the end of an allocation wait for no shutdown_delay, and returns its row. Most have none, and stay as they
// are.
func (t *tx) rush(a *Alloc) *Alloc {
	j := t.next.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if a.NoShutdownDelay || a.TerminalClient() || j == nil || !j.Group(a.TaskGroup).lingers() {
		return a
	}
	row := *a
	row.NoShutdownDelay = true
	t.putAlloc(&row)
	return &row
}

func (t *tx) rushJob(namespace, id string) {
	for _, a := range slices.Collect(t.next.AllocsByJob(namespace, id)) {
		t.rush(a)
	}
}

func (g *TaskGroup) lingers() bool {
	return g != nil && (g.ShutdownDelay != 0 || slices.ContainsFunc(g.Tasks, func(t Task) bool {
		return t.ShutdownDelay != 0
	}))
}
