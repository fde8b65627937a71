package runtime

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// sweepTimeout is how long a task of which nothing is known may take to end.
const sweepTimeout = 5 * time.Second

// runTasks runs the tasks until all are dead and decides how the allocation ended. It returns false when ctx ended
// first.
func (a *alloc) runTasks(ctx context.Context) bool {
	if !a.noticeReboot(ctx) {
		return false
	}
	tasks := a.makeTasks(ctx)
	defer a.dropTasks()
	a.followShutdown()
	h, l := newHealth(a), &timeLimit{a: a, tasks: tasks}
	h.update()
	a.direct(tasks, h.passes)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer h.stop()
	defer l.stop()
	ended := make(chan struct{}, len(tasks))
	for _, t := range tasks {
		wg.Go(func() {
			t.run(ctx)
			ended <- struct{}{}
		})
	}
	l.look()
	a.nudge()
	stop := a.stop
	for left := len(tasks); left > 0; {
		select {
		case <-ctx.Done():
			return false
		case <-ended:
			left--
		case <-stop:
			stop = nil
			a.noteStop()
		case <-a.wake:
			a.refresh(ctx, h)
		case <-a.moved:
		case result := <-h.checks.results:
			h.checks.observe(result)
		case <-h.checks.timer.C:
		case <-h.external.changed():
		case <-h.timer.C:
		case <-l.due():
		}
		a.followShutdown()
		l.look()
		h.checks.sync()
		a.direct(tasks, h.passes)
		h.update()
		h.checks.startProbes(ctx)
	}
	return ctx.Err() == nil && a.conclude(ctx)
}

func (a *alloc) noteStop() {
	a.note(func(rec *record) { rec.Stop = "stopped by the cluster" })
}

// noticeReboot has tasks that ran when the node went down started again. That is nobody's failure.
func (a *alloc) noticeReboot(ctx context.Context) bool {
	boot := a.r.cfg.BootID
	if rec := a.record(); boot == "" || rec.BootID == boot {
		return true
	}
	err := a.save(ctx, func(rec *record) {
		rec.BootID = boot
		rec.beginAnew()
		for name := range rec.Tasks {
			rec.setTask(name, func(t *taskRecord) { t.rebooted(rec.task(name)) })
		}
	})
	if err != nil && ctx.Err() == nil {
		a.log.Warn("cannot record a reboot", "error", err) // the tasks will be missed: exit code unknown
	}
	return ctx.Err() == nil
}

// rebooted updates the record of a task whose process and secrets directory a reboot has removed.
func (t *taskRecord) rebooted(spec *state.Task) {
	if t.Phase != phaseDead && fetchesSecrets(spec) {
		t.Fetched = 0
	}
	if t.Phase != phaseStarting && t.Phase != phaseRunning && t.Restart != shutdownReason {
		return
	}
	if t.Restart == shutdownReason {
		t.Restart = ""
	}
	t.Phase, t.DueAt = phasePending, 0
	t.State.Events = addEvents(t.State.Events, event(EventRebooted, "the node rebooted; starting the task again"))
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

// conclude decides how the allocation ended, once, before anything is cleaned up.
func (a *alloc) conclude(ctx context.Context) bool {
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
		case rec.Late != "":
			rec.Final, rec.Reason = state.ClientComplete, rec.Late // trying it again would take as long
		}
	}
	return a.settleRecord(ctx, change)
}

// settleRecord records a change that happens even when the disk refuses: the leader, who is told, remembers it then.
func (a *alloc) settleRecord(ctx context.Context, change func(*record)) bool {
	soon, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := a.save(soon, change); err != nil && ctx.Err() == nil {
		a.note(change)
	}
	return ctx.Err() == nil
}

// clean removes everything of an ended allocation but its directory, in reverse order. Only then it is reported as
// ended: its resources and ports are free. It returns false when ctx ended first.
func (a *alloc) clean(ctx context.Context) bool {
	rec := a.record()
	for _, t := range slices.Backward(rec.group().Tasks) {
		l := a.r.drivers[CanonicalDriver(t.Driver)]
		if l == nil {
			continue
		}
		id := TaskID{AllocID: a.id, Task: t.Name}
		ok := a.retry(ctx, fmt.Sprintf("cannot remove task %q", t.Name), func(ctx context.Context) error {
			return l.remove(ctx, id)
		})
		if !ok {
			return false
		}
	}
	for _, s := range slices.Backward(a.steps(rec)) {
		if s.Remove == nil {
			continue
		}
		if !a.retry(ctx, fmt.Sprintf("cannot clean up (%s)", s.Name), s.Remove) {
			return false
		}
	}
	a.trim(func(string, int64, logBound) {}) // for the last time
	ok := a.settleRecord(ctx, func(rec *record) { rec.Ended, rec.EndedAt = true, time.Now().UnixNano() })
	if ok && rec.group().CoreCount() > 0 {
		a.r.pinTasks() // its cores are everybody's again
	}
	a.weigh()
	return ok
}

// sweep ends the tasks of an allocation of which there is no record, as far as drivers know any. It returns false when
// ctx ended first.
func (a *alloc) sweep(ctx context.Context) bool {
	if a.wanted() == wantRun {
		return false // no order, or rows that could not be taken over
	}
	for name, l := range a.r.drivers {
		ok := a.retry(ctx, "cannot end what is left with driver "+name, func(ctx context.Context) error {
			return a.sweepDriver(ctx, l)
		})
		if !ok {
			return false
		}
	}
	if a.wanted() == wantGone {
		return true
	}
	rec := &record{
		Format: recordFormat, Alloc: &state.Alloc{ID: a.id, AllocGroup: &state.AllocGroup{},
			AllocNode: &state.AllocNode{}}, BootID: a.r.cfg.BootID,
		Final: state.ClientComplete, Reason: "stopped by the cluster; this node had no record of it",
		Ended: true, EndedAt: time.Now().UnixNano(),
	}
	if next := a.takeNext(); next != nil {
		rec.Alloc = assignedRow(next.Alloc)
		rec.Reason = "stopped before it started"
	}
	_ = a.put(rec, true) // without a directory it holds in memory only; who asks again is told again
	return true
}

func (a *alloc) sweepDriver(ctx context.Context, l *inventory) error {
	if err := l.list(ctx); err != nil {
		if !l.driver.Fingerprint(ctx).Info.Detected {
			return nil // there is no such thing here; should it come back with tasks, they are found and asked about
		}
		return err
	}
	for _, f := range l.ofAlloc(a.id) {
		if f.Running {
			sig, err := l.stopSignal(ctx, f.ID)
			if err == nil {
				err = l.driver.Signal(ctx, f.ID, sig)
			}
			if err != nil && !errors.Is(err, ErrNotFound) {
				return err
			}
			grace, cancel := context.WithTimeout(ctx, sweepTimeout)
			_, _ = l.driver.Wait(grace, f.ID) // removal follows in any case
			cancel()
		}
		if err := l.remove(ctx, f.ID); err != nil {
			return err
		}
	}
	return nil
}

// erase removes the directory of an ended allocation and forgets it.
func (a *alloc) erase(ctx context.Context) {
	ok := a.retry(ctx, "cannot remove the allocation's directory", func(context.Context) error {
		return safefs.RemoveTree(a.dir)
	})
	if ok {
		a.r.forget(a)
	}
}

// living finds one task of a running allocation, or all of them when name is "".
func (a *alloc) living(name string) ([]*task, error) {
	a.mu.Lock()
	var tasks []*task
	for _, t := range a.tasks {
		if name == "" || t.name == name {
			tasks = append(tasks, t)
		}
	}
	living := a.tasks != nil
	a.mu.Unlock()
	switch {
	case !living || a.wanted() != wantRun:
		return nil, errors.New("it is not running")
	case len(tasks) == 0:
		return nil, fmt.Errorf("it has no task %q: %w", name, ErrNotFound)
	case name != "" && tasks[0].record().Phase == phasePending && tasks[0].gate.closed() != "":
		return nil, fmt.Errorf("task %q does not run: it %s", name, tasks[0].gate.closed())
	}
	return tasks, nil
}
