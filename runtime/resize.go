package runtime

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// maxWorkingSetPercent is how much of a lower memory limit a task may be using when it gets that limit.
	maxWorkingSetPercent = 90
	// resizeRetryInterval is the time between attempts to resize a task, and resizeTimeout limits each attempt.
	resizeRetryInterval, resizeTimeout = 5 * time.Second, 5 * time.Second
)

// CheckMemoryLimit returns an error if limit, in bytes, is lower than a task's current limit and too close to its
// working set. Depending on the cgroup version, the kernel would refuse such a limit or kill the task.
func CheckMemoryLimit(u Usage, limit uint64) error {
	lowers := limit > 0 && (u.MemoryLimit == 0 || limit < u.MemoryLimit)
	if !lowers || u.MemoryBytes < limit/100*maxWorkingSetPercent {
		return nil
	}
	return fmt.Errorf("it uses %d MiB, which is not below %d%% of the new limit of %d MiB, so it keeps its limit of "+
		"%d MiB",
		u.MemoryBytes>>20, maxWorkingSetPercent, limit>>20, u.MemoryLimit>>20)
}

// sizeIndex returns the index of an allocation's last resize, or 0.
func sizeIndex(a *state.Alloc) uint64 {
	if !a.Whole() || a.Size == nil {
		return 0
	}
	return a.Size.Index
}

// applySizes writes the allocation's sizes into the tasks of the record's job, so that limits and environment variables
// derive from them. A memory_max that remains has been granted.
func (r *record) applySizes() {
	if r.Alloc.Size == nil {
		return
	}
	r.group().Tasks = slices.Clone(r.group().Tasks)
	for _, size := range r.Alloc.Size.Tasks {
		t := r.task(size.Task)
		if t == nil {
			continue
		}
		t.Resources.MemoryMB, t.Resources.MemoryMaxMB = size.MemoryMB, size.MemoryMaxMB
		if t.Resources.Cores == 0 {
			t.Resources.CPU, t.Resources.MilliCores = size.CPU, 0
		}
	}
}

// needsResize reports whether a task may be running with the limits of an earlier size. A task that is not running gets
// the current size when it starts.
func (r *record) needsResize(task string) bool {
	t := r.Tasks[task]
	return (t.Phase == phaseStarting || t.Phase == phaseRunning) && t.SizeIndex != sizeIndex(r.Alloc)
}

// memoryAtKill returns the memory that a task had reserved if it was killed for lack of memory. It returns 0 if it was
// not, or if its size was changing.
func (r *record) memoryAtKill(task string, x Exit) int {
	if !x.OutOfMemory() || r.needsResize(task) {
		return 0
	}
	return r.task(task).Resources.MemoryMB
}

// resizer gives running tasks their assigned sizes. It belongs to the allocation's goroutine, so the assignment does
// not change during a call.
type resizer struct {
	a     *alloc
	tasks []*task
	retry <-chan time.Time // nil unless a failed attempt is waiting to be repeated
	index uint64           // of the size that was last attempted
}

// apply resizes the running tasks that need it.
func (z *resizer) apply(ctx context.Context) {
	rec := z.a.record()
	index := sizeIndex(rec.Alloc)
	if z.retry != nil && index == z.index || rec.stopReason() != nil {
		return
	}
	z.index, z.retry = index, nil
	for _, t := range z.tasks {
		if !rec.needsResize(t.name) || rec.Tasks[t.name].Phase != phaseRunning {
			continue
		}
		err := t.resize(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			z.retry = time.After(resizeRetryInterval)
		}
		if !errors.Is(err, ErrNotFound) { // otherwise the task has just exited
			t.recordResize(rec, err)
		}
	}
}

// resize asks the driver to apply the task's current limits.
func (t *task) resize(ctx context.Context) error {
	var driver Resizer
	if t.driver != nil {
		driver, _ = t.driver.driver.(Resizer)
	}
	if driver == nil {
		return errors.New(`its driver cannot resize running tasks; set resize = "restart"`)
	}
	spec, err := t.a.spec(t.name)
	if err != nil {
		return t.a.redact(withoutErrorClass(err))
	}
	ctx, cancel := context.WithTimeout(ctx, resizeTimeout)
	defer cancel()
	if err := driver.Resize(ctx, spec); err != nil {
		return t.a.redact(err)
	}
	t.a.updateCgroup()
	return nil
}

// recordResize records the result of resizing the run of the task that rec describes. Only the first failure is
// recorded, so that changing usage does not cause a report for every attempt.
func (t *task) recordResize(rec *record, err error) {
	before := rec.Tasks[t.name]
	if err != nil && before.ResizeError != "" {
		return
	}
	r := &rec.task(t.name).Resources
	size := state.TaskSize{CPU: r.CPUOn(&t.a.r.cfg.Node().Resources), MemoryMB: r.MemoryMB, MemoryMaxMB: r.MemoryMaxMB}
	t.a.saveBestEffort(t.change(func(tr *taskRecord) {
		switch {
		case tr.Runs != before.Runs: // the task has restarted in the meantime
		case err != nil:
			e := newEvent(EventResizeFailure, "%v", err)
			tr.ResizeError, tr.State.Events = e.Message, addEvents(tr.State.Events, e)
		default:
			tr.SizeIndex, tr.ResizeError = sizeIndex(rec.Alloc), ""
			tr.State.Events = addEvents(tr.State.Events, newEvent(EventResized, "resized in place to %s", size))
		}
	}))
}
