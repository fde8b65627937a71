package runtime

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// orphanKillTimeout is the kill timeout of a task whose specification is unknown.
const orphanKillTimeout = 5 * time.Second

// runTasks runs the tasks until all are dead and records the allocation's final status. It returns false if ctx is
// canceled first.
func (a *alloc) runTasks(ctx context.Context) bool {
	if !a.handleReboot(ctx) {
		return false
	}
	a.beginWatch()
	ports := &portMover{a: a}
	defer ports.stop()
	tasks := a.makeTasks(ctx)
	defer a.dropTasks()
	a.handleNodeShutdown()
	h := newHealthTracker(a)
	limit := &timeLimit{a: a, tasks: tasks}
	sizes := &resizer{a: a, tasks: tasks}
	h.update()
	a.applyDirectives(tasks, h.passes)
	var wg sync.WaitGroup
	defer panics.Wait(&wg)
	defer h.stop()
	defer limit.stop()
	ended := make(chan struct{}, len(tasks))
	for _, t := range tasks {
		wg.Go(func() {
			t.run(ctx)
			ended <- struct{}{}
		})
	}
	limit.enforce()
	a.wake()
	idle := a.stopIfIdle()
	stop, confirmed := a.stop, a.confirmed
	for left := len(tasks); left > 0; {
		select {
		case <-ctx.Done():
			return false
		case <-ended:
			left--
		case <-stop:
			stop = nil
			a.recordStop()
		case <-confirmed:
			confirmed = nil
			a.applyUpdate(ctx, h) // first, so that a restart uses the confirmed address
			a.checkRestoredSteps()
			a.checkNodeAddress()
		case <-a.updated:
			a.applyUpdate(ctx, h)
		case <-a.wakeCh:
		case result := <-h.checks.results:
			h.checks.observe(result)
		case <-h.checks.timer.C:
		case <-h.timer.C:
		case <-limit.due():
		case <-idle:
		case <-sizes.retry:
			sizes.retry = nil
		}
		sizes.apply(ctx)
		a.handleNodeShutdown()
		ports.apply(ctx)
		a.restartOutdated()
		limit.enforce()
		idle = a.stopIfIdle()
		h.checks.sync()
		a.applyDirectives(tasks, h.passes)
		h.update()
		a.watchNetwork()
		h.checks.startProbes(ctx)
	}
	a.watchWrites(ctx)
	return ctx.Err() == nil && a.recordFinalStatus(ctx)
}

func (a *alloc) recordStop() {
	a.saveBestEffort(func(rec *record) { rec.Stop = "stopped by the cluster" })
}

// handleReboot schedules a new start for the tasks that were running when the node went down. A reboot does not count
// as a task failure. It returns false if ctx is canceled.
func (a *alloc) handleReboot(ctx context.Context) bool {
	boot := a.r.cfg.BootID
	if rec := a.record(); boot == "" || rec.BootID == boot {
		if origin := a.r.cfg.timerOrigin(); rec.Origin == 0 && origin != 0 { // an older agent wrote the record
			a.saveBestEffort(func(rec *record) { rec.Origin = origin })
		}
		return true
	}
	return a.saveOrKeepInMemory(ctx, func(rec *record) {
		rec.BootID, rec.Origin = boot, a.r.cfg.timerOrigin()
		rec.Rebooted = rec.Rebooted || rec.Late == ""
		if rec.Job.OneOff != nil && rec.startAttempted() && rec.Stop == "" { // it must not run twice
			rec.Stop = "the node rebooted"
		}
		rec.Watch = writeWatch{} // the counters of its network are gone
		rec.resetOneShotTasks()
		for name := range rec.Tasks {
			rec.setTask(name, func(t *taskRecord) { t.resetAfterReboot(rec.task(name)) })
		}
	})
}

// resetAfterReboot updates the record of a task whose process and secrets directory were lost in a reboot.
func (t *taskRecord) resetAfterReboot(spec *state.Task) {
	if t.Phase != phaseDead && hasSecretArtifacts(spec) {
		t.Fetched = 0
	}
	if t.Phase != phaseStarting && t.Phase != phaseRunning && t.restartCause() != cause.NodeShutdown {
		return
	}
	if t.restartCause() == cause.NodeShutdown {
		t.Restart = ""
	}
	t.Phase, t.DueAt = phasePending, 0
	t.State.Events = addEvents(t.State.Events, newEvent(EventRebooted, "the node rebooted; restarting the task"))
}

func (a *alloc) makeTasks(ctx context.Context) []*task {
	rec := a.record()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tasks = map[string]*task{}
	var tasks []*task
	for _, spec := range rec.group().Tasks {
		t := newTask(ctx, a, spec.Name, a.r.drivers[CanonicalDriver(spec.Driver)])
		a.tasks[spec.Name] = t
		tasks = append(tasks, t)
	}
	return tasks
}

func (a *alloc) dropTasks() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tasks = nil
}

// recordFinalStatus decides the allocation's final status. It runs once, before cleanup.
func (a *alloc) recordFinalStatus(ctx context.Context) bool {
	change := func(rec *record) {
		rec.Final = state.ClientComplete
		rec.Reason = "all tasks completed"
		if rec.Stop != "" {
			rec.Reason = rec.Stop
		}
		for _, t := range rec.group().Tasks {
			if tr := rec.Tasks[t.Name]; tr.State.Failed {
				rec.Final = state.ClientFailed
				rec.Reason = fmt.Sprintf("task %q failed: %s", t.Name, tr.Why)
				break
			}
		}
		switch {
		case rec.Stop != "":
		case rec.Fault.Text != "":
			rec.Final, rec.Reason = state.ClientFailed, rec.Fault.Text
		case rec.Late != "" && (rec.group().FailOnTimeout || rec.Rebooted):
			rec.Final, rec.Reason = state.ClientFailed, rec.Late
		case rec.Late != "":
			rec.Final, rec.Reason = state.ClientComplete, rec.Late // the servers store a failure without a retry
		}
	}
	return a.saveOrKeepInMemory(ctx, change)
}

// saveOrKeepInMemory retries a write for a few seconds and then applies the change in memory, relying on the leader to
// remember it from the report. It returns false if ctx is canceled.
func (a *alloc) saveOrKeepInMemory(ctx context.Context, change func(*record)) bool {
	saveCtx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := a.saveOrFail(saveCtx, change); err != nil && ctx.Err() == nil {
		a.saveBestEffort(change)
	}
	return ctx.Err() == nil
}

// cleanup removes everything of a finished allocation except its directory, in reverse order of creation. Only then is
// the allocation reported as terminal, which frees its resources and ports. It returns false if ctx is canceled first.
func (a *alloc) cleanup(ctx context.Context) bool {
	rec := a.record()
	for _, t := range slices.Backward(rec.group().Tasks) {
		inv := a.r.drivers[CanonicalDriver(t.Driver)]
		if inv == nil {
			continue
		}
		id := TaskID{AllocID: a.id, Task: t.Name}
		ok := a.retry(ctx, fmt.Sprintf("cannot remove task %q", t.Name), func(ctx context.Context) error {
			return inv.remove(ctx, id)
		})
		if !ok {
			return false
		}
	}
	if !a.unmountVolumes(ctx) {
		return false
	}
	for _, s := range slices.Backward(a.steps(rec)) {
		if s.Remove == nil {
			continue
		}
		if !a.retry(ctx, fmt.Sprintf("cannot clean up (%s)", s.Name), s.Remove) {
			return false
		}
	}
	for _, t := range rec.group().Tasks {
		a.taskLog(t.Name).flush()
	}
	_ = a.trimLogs(func(string, int64, logLimit) {}) // final trim; the files no longer grow
	endedAt := a.r.orderEnd(time.Now().UnixNano())
	ok := a.saveOrKeepInMemory(ctx, func(rec *record) { rec.Ended, rec.EndedAt = true, endedAt })
	if ok && rec.group().CoreCount() > 0 {
		a.r.pinTasks() // its cores return to the shared pool
	}
	a.updateCgroup()
	return ok
}

// stopOrphans stops the tasks that the drivers hold for an allocation without a record. It returns false if the
// allocation should not stop or ctx is canceled first.
func (a *alloc) stopOrphans(ctx context.Context) bool {
	if a.desiredState() == desiredRun {
		return false // no order yet, or the assignment could not be applied
	}
	for name, inv := range a.r.drivers {
		ok := a.retry(ctx, "cannot remove leftover tasks of driver "+name, func(ctx context.Context) error {
			return a.stopDriverOrphans(ctx, inv)
		})
		if !ok {
			return false
		}
	}
	if !a.unmountVolumes(ctx) {
		return false
	}
	if !a.retry(ctx, "cannot clean up (pod)", func(context.Context) error { return a.removePod() }) {
		return false
	}
	if a.desiredState() == desiredRemove {
		return true
	}
	rec := &record{
		Format: recordFormat, Alloc: &state.Alloc{ID: a.id, AllocGroup: &state.AllocGroup{},
			AllocNode: &state.AllocNode{}}, BootID: a.r.cfg.BootID,
		Final: state.ClientComplete, Reason: "stopped by the cluster; this node had no record of it",
		Ended: true, EndedAt: a.r.orderEnd(time.Now().UnixNano()),
	}
	if next := a.takeUpdate(); next != nil {
		rec.Alloc = assignedRow(next.Alloc)
		rec.Reason = "stopped before it started"
	}
	_ = a.put(rec, true) // without a directory the record stays in memory, for repeated orders
	return true
}

func (a *alloc) stopDriverOrphans(ctx context.Context, inv *inventory) error {
	if err := inv.list(ctx); err != nil {
		if !inv.driver.Fingerprint(ctx).Info.Detected {
			return nil // the driver is absent; if it returns with tasks, Found reports them
		}
		return err
	}
	for _, f := range inv.allocTasks(a.id) {
		if f.Running {
			sig, err := inv.stopSignal(ctx, f.ID)
			if err == nil {
				err = inv.driver.Signal(ctx, f.ID, sig)
			}
			if err != nil && !errors.Is(err, ErrNotFound) {
				return err
			}
			grace, cancel := context.WithTimeout(ctx, orphanKillTimeout)
			_, _ = inv.driver.Wait(grace, f.ID) // the task is removed in any case
			cancel()
		}
		if err := inv.remove(ctx, f.ID); err != nil {
			return err
		}
	}
	return nil
}

// destroy removes the directory of a finished allocation and drops the allocation from the Runner.
func (a *alloc) destroy(ctx context.Context) {
	if !a.unmountVolumes(ctx) {
		return
	}
	if wait := a.r.cfg.BeforeRemove; wait != nil {
		wait(ctx, a.id)
	}

	ok := ctx.Err() == nil && a.retry(ctx, "cannot remove the allocation's directory",
		func(context.Context) error {
			return safefs.RemoveTree(a.dir)
		})
	if ok {
		a.r.forget(a)
	}
}

// activeTasks returns the named task of a running allocation, or all tasks if name is "".
func (a *alloc) activeTasks(name string) ([]*task, error) {
	a.mu.Lock()
	var tasks []*task
	for _, t := range a.tasks {
		if name == "" || t.name == name {
			tasks = append(tasks, t)
		}
	}
	active := a.tasks != nil
	a.mu.Unlock()
	switch {
	case !active || a.desiredState() != desiredRun:
		return nil, fmt.Errorf("the allocation is not running: %w", ErrNotRunning)
	case len(tasks) == 0:
		return nil, fmt.Errorf("the allocation has no task %q: %w", name, ErrNotFound)
	case name != "" && tasks[0].record().Phase == phasePending && tasks[0].gate.blockedBy() != "":
		return nil, fmt.Errorf("task %q is not running: %s: %w", name, tasks[0].gate.blockedBy(), ErrNotRunning)
	}
	return tasks, nil
}
