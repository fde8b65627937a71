package runtime

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/state"
)

// turn is what the order of an allocation's tasks says of one of them.
type turn struct {
	waits string      // for what, before it may start; "" when it may
	end   *killReason // why it is to end; nil while it may live
}

// turns gives every task its turn. It looks at states only, so that it says the same in the next life of the agent.
// well says of a task that runs whether its checks pass.
func (r *record) turns(well func(task string) bool) map[string]turn {
	why, out := r.over(), map[string]turn{}
	tasks := r.group().Tasks
	for i := range tasks {
		t := &tasks[i]
		out[t.Name] = turn{waits: r.awaits(t, why, well), end: r.endOf(t, why)}
	}
	return out
}

// over says why an allocation is to end; nil while it is to run. It absorbs.
func (r *record) over() *killReason {
	if r.Stop != "" {
		return &killReason{message: r.Stop}
	}
	if r.Fault != (fault{}) {
		return &killReason{kind: r.Fault.Event, message: r.Fault.Text}
	}
	if r.Late != "" {
		return &killReason{kind: EventTimedOut, message: r.Late}
	}
	working := false
	for _, t := range r.group().Tasks {
		switch tr := r.Tasks[t.Name]; {
		case tr.Phase != phaseDead:
			working = working || t.Hook() == ""
		case tr.State.Failed:
			return &killReason{kind: EventSiblingFailed, message: fmt.Sprintf("task %q failed", t.Name)}
		case t.Leader:
			return &killReason{kind: EventLeaderDead, message: fmt.Sprintf("leader task %q ended", t.Name)}
		}
	}
	if working {
		return nil
	}
	return &killReason{kind: EventMainDead, message: "the main tasks have ended"}
}

// finishes reports whether a task goes on although its allocation is over: what runs once runs to its end when the main
// tasks did, and what cleans up does unless the time is over.
func finishes(t *state.Task, why *killReason) bool {
	return t.Hook() == state.HookPoststop && why.kind != EventTimedOut || why.kind == EventMainDead && t.OneShot()
}

// stopRank orders the ends of tasks: each waits for those of a lower rank.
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

// endOf says why a task is to end now.
func (r *record) endOf(t *state.Task, why *killReason) *killReason {
	rank := stopRank(t)
	ended := func(o state.Task) bool { return stopRank(&o) >= rank || r.Tasks[o.Name].Phase == phaseDead }
	switch {
	case why == nil || firstNot(r.group().Tasks, ended) >= 0:
		return nil
	case !finishes(t, why):
		return why
	case t.Hook() == state.HookPoststop && !r.ran():
		return &killReason{message: "nothing of the allocation had started"}
	}
	return nil
}

// ran reports whether a task has ever been started.
func (r *record) ran() bool {
	return slices.ContainsFunc(r.group().Tasks, func(t state.Task) bool { return r.Tasks[t.Name].State.StartedAt != 0 })
}

// begun reports whether a main task has ever been started.
func (r *record) begun() bool {
	return slices.ContainsFunc(r.group().Tasks, func(t state.Task) bool {
		return t.Hook() == "" && r.Tasks[t.Name].State.StartedAt != 0
	})
}

// awaits says what a task has to wait for before it starts, also when it starts again.
func (r *record) awaits(t *state.Task, why *killReason, well func(task string) bool) string {
	if why != nil && !finishes(t, why) {
		return "its allocation is ending"
	}
	tasks := r.group().Tasks
	switch t.Hook() {
	case state.HookPrestart:
		return ""
	case state.HookPoststart:
		runs := func(o state.Task) bool { return o.Hook() != "" || r.Tasks[o.Name].Phase == phaseRunning || r.did(&o) }
		if i := firstNot(tasks, runs); i >= 0 {
			return fmt.Sprintf("waits for main task %q to run", tasks[i].Name)
		}
	case state.HookPoststop:
		ended := func(o state.Task) bool {
			return o.Hook() == state.HookPoststop || r.Tasks[o.Name].Phase == phaseDead
		}
		if firstNot(tasks, ended) >= 0 {
			return "waits for all other tasks to end"
		}
	default:
		return r.unprepared(t, well)
	}
	return ""
}

// unprepared says which prestart task a main task waits for; "" when it may start.
func (r *record) unprepared(main *state.Task, well func(task string) bool) string {
	tasks := r.group().Tasks
	did := func(o state.Task) bool { return o.Hook() != state.HookPrestart || o.Sidecar() || r.did(&o) }
	if i := firstNot(tasks, did); i >= 0 {
		return fmt.Sprintf("waits for prestart task %q", tasks[i].Name)
	}
	serves := func(o state.Task) bool {
		if o.Hook() != state.HookPrestart || o.OneShot() {
			return true
		}
		tr := r.Tasks[o.Name]
		mayFollow := r.Tasks[main.Name].Restart != "" && r.appliedIndex(&o) != r.Alloc.VariablesIndex
		return tr.Phase == phaseRunning && tr.Restart == "" && !mayFollow && well(o.Name)
	}
	if i := firstNot(tasks, serves); i >= 0 {
		return fmt.Sprintf("waits for sidecar %q to be healthy", tasks[i].Name)
	}
	return ""
}

// did reports whether a task has ended well.
func (r *record) did(t *state.Task) bool {
	tr := r.Tasks[t.Name]
	return tr.Phase == phaseDead && !tr.State.Failed
}

// firstNot is the first task that is not as it should be; -1 when all are.
func firstNot(tasks []state.Task, is func(state.Task) bool) int {
	return slices.IndexFunc(tasks, func(t state.Task) bool { return !is(t) })
}

// beginAnew has what prepared the main tasks run again with them: a reboot may have undone it.
func (r *record) beginAnew() {
	if r.over() != nil {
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

// repeats reports whether a task is started again when it has ended well.
func (r *record) repeats(name string) bool {
	t := r.task(name)
	return t != nil && !t.OneShot() && (t.Sidecar() || !state.RunsToEnd(r.Job.Type))
}

// gate keeps a task from starting before its turn.
type gate struct {
	mu    sync.Mutex
	waits string
	moved chan struct{} // capacity 1: waits has changed
}

func (g *gate) set(waits string) {
	g.mu.Lock()
	changed := g.waits != waits
	g.waits = waits
	g.mu.Unlock()
	if changed {
		select {
		case g.moved <- struct{}{}:
		default:
		}
	}
}

func (g *gate) closed() (waits string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.waits
}

// direct tells the tasks whose turn it is.
func (a *alloc) direct(tasks []*task, well func(task string) bool) {
	turns := a.record().turns(well)
	for _, t := range tasks {
		now := turns[t.name]
		if now.end != nil {
			t.cancel(now.end)
		}
		t.gate.set(now.waits)
	}
}

// await waits for the task's turn, or until it is killed.
func (t *task) await() {
	for t.work.Err() == nil {
		waits := t.gate.closed()
		if waits == "" {
			return
		}
		t.a.note(t.change(nil, event(EventWaiting, "%s", waits)))
		select {
		case <-t.gate.moved:
		case <-t.work.Done():
		}
	}
}

// isPoststop reports whether the task runs after all others. An allocation cannot stop before such a task has ended, so
// it is never retried without a limit.
func (t *task) isPoststop() bool {
	spec := t.a.record().task(t.name)
	return spec != nil && spec.Hook() == state.HookPoststop
}

// startRetryDelay returns how long to wait before retrying a start that failed for a temporary reason. It returns false
// for a poststop task that has been trying for its kill_timeout.
func (t *task) startRetryDelay() (time.Duration, bool) {
	if t.tries == 0 {
		t.firstTry = time.Now()
	}
	delay := backoff(t.tries)
	t.tries++
	if !t.isPoststop() {
		return delay, true
	}
	_, timeout := t.killWith()
	left := timeout - time.Since(t.firstTry)
	return min(delay, left), left > 0
}

// skip gives up on a poststop task that cannot start.
func (t *task) skip(ctx context.Context, cause state.TaskEvent) {
	_, timeout := t.killWith()
	t.set(ctx, func(tr *taskRecord) { tr.Phase = phaseDead }, cause,
		event(EventNotRestarting, "skipped: the poststop task could not start within its kill_timeout of %s",
			short(timeout)))
}

// limitPoststop overrules a restart policy that would retry a poststop task forever.
func limitPoststop(v verdict, p state.RestartPolicy, runs int) verdict {
	if v.restart && runs > p.Attempts {
		return verdict{window: v.window, reason: "a poststop task is not restarted after its attempts are used up"}
	}
	return v
}
