package runtime

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/state"
)

// directive tells one task whether it may start or must stop, according to the lifecycle order.
type directive struct {
	blocker string      // what the task is waiting for; "" if it may start
	stop    *killReason // why the task must stop; nil if it may run
}

// directives returns the directive for each task. It depends only on recorded state, so the result is the same after an
// agent restart. healthy reports whether the checks of a running task pass.
func (r *record) directives(healthy func(task string) bool) map[string]directive {
	reason, out := r.stopReason(), map[string]directive{}
	tasks := r.group().Tasks
	for i := range tasks {
		t := &tasks[i]
		out[t.Name] = directive{blocker: r.startBlocker(t, reason, healthy), stop: r.taskStopReason(t, reason)}
	}
	return out
}

// stopReason returns why the allocation must stop, or nil if it should run. Once non-nil, it stays so.
func (r *record) stopReason() *killReason {
	if r.Stop != "" {
		return &killReason{message: r.Stop}
	}
	if r.Fault != (fault{}) {
		return &killReason{kind: r.Fault.Event, message: r.Fault.Text}
	}
	if r.Late != "" {
		return &killReason{kind: EventTimedOut, message: r.Late}
	}
	mainAlive := false
	sidecarsStay := r.Job != nil && !state.RunsToEnd(r.Job.Type) &&
		slices.ContainsFunc(r.group().Tasks, func(t state.Task) bool { return t.MayExit() })
	for _, t := range r.group().Tasks {
		switch tr := r.Tasks[t.Name]; {
		case tr.Phase != phaseDead:
			mainAlive = mainAlive || t.Hook() == "" || t.Sidecar() && sidecarsStay
		case r.failsSiblings(&t):
			return &killReason{kind: EventSiblingFailed, message: fmt.Sprintf("task %q failed", t.Name)}
		case t.Leader:
			return &killReason{kind: EventLeaderDead, message: fmt.Sprintf("leader task %q exited", t.Name)}
		}
	}
	if mainAlive {
		return nil
	}
	return &killReason{kind: EventMainDead, message: "all main tasks have exited"}
}

// failsSiblings reports whether a dead task has failed in a way that stops the other tasks.
func (r *record) failsSiblings(t *state.Task) bool {
	s := r.Tasks[t.Name].State
	return s.Failed && !(t.MayExit() && s.Exited()) && !r.podOutlives(t)
}

// runsToCompletion reports whether a task continues although its allocation is stopping. One-shot tasks continue if the
// main tasks exited on their own, and poststop tasks continue unless the allocation timed out.
func runsToCompletion(t *state.Task, reason *killReason) bool {
	return t.Hook() == state.HookPoststop && reason.kind != EventTimedOut || reason.kind == EventMainDead && t.OneShot()
}

// stopRank returns a task's position in the stop order. A task stops after all tasks of a lower rank.
func stopRank(t *state.Task) int {
	switch {
	case t.Leader:
		return 0
	case t.Hook() == state.HookPoststop:
		return 3
	case t.Sidecar():
		return 2
	}
	return 1
}

// stopsBefore reports whether a stops before b. Within a rank, tasks stop in the reverse order of lifecycle.after.
func (r *record) stopsBefore(a, b *state.Task) bool {
	if stopRank(a) != stopRank(b) {
		return stopRank(a) < stopRank(b)
	}
	return slices.ContainsFunc(r.group().TasksBefore(a), func(o *state.Task) bool { return o.Name == b.Name })
}

// taskStopReason returns why a task must stop now, or nil.
func (r *record) taskStopReason(t *state.Task, reason *killReason) *killReason {
	ended := func(o state.Task) bool { return !r.stopsBefore(&o, t) || r.Tasks[o.Name].Phase == phaseDead }
	switch {
	case reason == nil || firstNot(r.group().Tasks, ended) >= 0:
		return nil
	case !runsToCompletion(t, reason):
		return reason
	case t.Hook() == state.HookPoststop && !r.anyTaskStarted():
		return &killReason{message: "no task of the allocation had started"}
	}
	return nil
}

// anyTaskStarted reports whether any task has ever started.
func (r *record) anyTaskStarted() bool {
	return slices.ContainsFunc(r.group().Tasks, func(t state.Task) bool { return r.Tasks[t.Name].State.StartedAt != 0 })
}

// mainTaskStarted reports whether a main task has ever started.
func (r *record) mainTaskStarted() bool {
	return slices.ContainsFunc(r.group().Tasks, func(t state.Task) bool {
		return t.Hook() == "" && r.Tasks[t.Name].State.StartedAt != 0
	})
}

// startBlocker describes what a task must wait for before it starts or restarts, or returns "".
func (r *record) startBlocker(t *state.Task, reason *killReason, healthy func(task string) bool) string {
	if reason != nil && !runsToCompletion(t, reason) {
		return "the allocation is stopping"
	}
	tasks := r.group().Tasks
	switch t.Hook() {
	case state.HookPrestart:
		var before []state.Task
		for _, o := range r.group().TasksBefore(t) {
			before = append(before, *o)
		}
		return r.prestartBlocker(t, before, healthy)
	case state.HookPoststart:
		runs := func(o state.Task) bool {
			return o.Hook() != "" || r.Tasks[o.Name].Phase == phaseRunning || r.succeeded(&o)
		}
		if i := firstNot(tasks, runs); i >= 0 {
			return fmt.Sprintf("waiting for main task %q to start", tasks[i].Name)
		}
	case state.HookPoststop:
		ended := func(o state.Task) bool {
			return o.Hook() == state.HookPoststop || r.Tasks[o.Name].Phase == phaseDead
		}
		if firstNot(tasks, ended) >= 0 {
			return "waiting for all other tasks to exit"
		}
	default:
		return r.prestartBlocker(t, tasks, healthy)
	}
	return ""
}

// prestartBlocker describes the prestart task among tasks that t is waiting for, or returns "".
func (r *record) prestartBlocker(t *state.Task, tasks []state.Task, healthy func(task string) bool) string {
	completed := func(o state.Task) bool { return o.Hook() != state.HookPrestart || o.Sidecar() || r.succeeded(&o) }
	if i := firstNot(tasks, completed); i >= 0 {
		return fmt.Sprintf("waiting for prestart task %q", tasks[i].Name)
	}
	ready := func(o state.Task) bool {
		if o.Hook() != state.HookPrestart || o.OneShot() {
			return true
		}
		tr := r.Tasks[o.Name]
		mayRestartToo := r.Tasks[t.Name].Restart != "" && r.appliedIndex(&o) != r.Alloc.VariablesIndex
		return tr.Phase == phaseRunning && tr.Restart == "" && !mayRestartToo && healthy(o.Name)
	}
	if i := firstNot(tasks, ready); i >= 0 {
		return fmt.Sprintf("waiting for sidecar %q to become healthy", tasks[i].Name)
	}
	return ""
}

// succeeded reports whether a task is dead and has not failed.
func (r *record) succeeded(t *state.Task) bool {
	tr := r.Tasks[t.Name]
	return tr.Phase == phaseDead && !tr.State.Failed
}

// firstNot returns the index of the first task that does not satisfy cond, or -1.
func firstNot(tasks []state.Task, cond func(state.Task) bool) int {
	return slices.IndexFunc(tasks, func(t state.Task) bool { return !cond(t) })
}

// resetOneShotTasks makes finished one-shot tasks run again, because a reboot may have undone their work.
func (r *record) resetOneShotTasks() {
	if r.stopReason() != nil {
		return
	}
	for _, t := range r.group().Tasks {
		if t.OneShot() && r.Tasks[t.Name].Phase == phaseDead {
			r.setTask(t.Name, func(tr *taskRecord) {
				tr.Phase = phasePending
				tr.DueAt = 0
				tr.State.FinishedAt = 0
			})
		}
	}
}

// restartsOnSuccess reports whether a task is restarted after it exits successfully.
func (r *record) restartsOnSuccess(name string) bool {
	t := r.task(name)
	return t != nil && !t.OneShot() && !t.MayExit() && (t.Sidecar() || !state.RunsToEnd(r.Job.Type))
}

// gate blocks the start of a task until the lifecycle order allows it.
type gate struct {
	mu      sync.Mutex
	blocker string
	changed chan struct{} // capacity 1; signals that blocker has changed
}

func (g *gate) set(blocker string) {
	g.mu.Lock()
	changed := g.blocker != blocker
	g.blocker = blocker
	g.mu.Unlock()
	if changed {
		select {
		case g.changed <- struct{}{}:
		default:
		}
	}
}

func (g *gate) blockedBy() (blocker string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.blocker
}

// applyDirectives stops, blocks or releases each task according to the lifecycle order.
func (a *alloc) applyDirectives(tasks []*task, healthy func(task string) bool) {
	directives := a.record().directives(healthy)
	for _, t := range tasks {
		d := directives[t.name]
		if d.stop != nil {
			t.cancel(d.stop)
		}
		t.gate.set(d.blocker)
	}
}

// awaitGate waits until the lifecycle order allows the task to start, or the task is killed.
func (t *task) awaitGate() {
	for t.killCtx.Err() == nil {
		blocker := t.gate.blockedBy()
		if blocker == "" {
			return
		}
		t.a.saveBestEffort(t.change(nil, newEvent(EventWaiting, "%s", blocker)))
		select {
		case <-t.gate.changed:
		case <-t.killCtx.Done():
		}
	}
}

// isPoststop reports whether the task runs after all others. An allocation cannot stop before such a task has finished,
// so it is never retried without a limit.
func (t *task) isPoststop() bool {
	spec := t.a.record().task(t.name)
	return spec != nil && spec.Hook() == state.HookPoststop
}

// startRetryDelay returns how long to wait before retrying a start that failed for a temporary reason. It returns false
// for a poststop task that has been trying for its kill_timeout.
func (t *task) startRetryDelay() (time.Duration, bool) {
	if t.startRetries == 0 {
		t.firstRetryAt = time.Now()
	}
	delay := retryDelay(t.startRetries)
	t.startRetries++
	if !t.isPoststop() {
		return delay, true
	}
	_, timeout := t.killSettings()
	left := timeout - time.Since(t.firstRetryAt)
	return min(delay, left), left > 0
}

// skipPoststop gives up on a poststop task that cannot start.
func (t *task) skipPoststop(ctx context.Context, cause state.TaskEvent) {
	_, timeout := t.killSettings()
	t.persist(ctx, func(tr *taskRecord) { tr.Phase = phaseDead }, cause,
		newEvent(EventNotRestarting, "skipped: the poststop task could not start within its kill_timeout of %s",
			formatDuration(timeout)))
}

// limitPoststop overrules a restart policy that would retry a poststop task forever.
func limitPoststop(v restartDecision, p state.RestartPolicy, runs int) restartDecision {
	if v.restart && runs > p.Attempts {
		return restartDecision{window: v.window,
			reason: "a poststop task is not restarted after its attempts are exhausted"}
	}
	return v
}
