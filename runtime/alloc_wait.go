package runtime

import (
	"context"
	"fmt"
	"slices"
)

// awaitPredecessors waits until the allocations that this one preempts and the earlier writers of its volumes have
// stopped, or until this one must stop. It returns false if ctx is canceled.
func (a *alloc) awaitPredecessors(ctx context.Context) bool {
	rec := a.record()
	if len(rec.Alloc.After()) == 0 && !rec.mayWaitForWriters() {
		return true
	}
	a.setWaiting(true) // before the first check, so that no stop is missed
	defer a.setWaiting(false)
	for reported := 0; ; {
		others := rec.Alloc.After()
		if rec.mayWaitForWriters() {
			others = slices.Compact(slices.Sorted(slices.Values(append(a.r.earlierWriters(rec), others...))))
		}
		left := a.r.countActive(others)
		if left == 0 {
			return ctx.Err() == nil
		}
		if left != reported {
			reported = left
			a.emitWaitingEvent(left)
		}
		select {
		case <-a.wakeCh:
			if a.record().stopReason() != nil {
				return ctx.Err() == nil
			}
		case <-a.stop:
			a.recordStop()
			return ctx.Err() == nil
		case <-ctx.Done():
			return false
		}
	}
}

// emitWaitingEvent adds an event with the number of remaining predecessors to all tasks.
func (a *alloc) emitWaitingEvent(left int) {
	description := fmt.Sprintf("waiting for %d allocations on this node to stop", left)
	if left == 1 {
		description = "waiting for another allocation on this node to stop"
	}
	a.saveBestEffort(func(rec *record) {
		for name := range rec.Tasks {
			rec.setTask(name, func(t *taskRecord) {
				t.State.Events = addEvents(t.State.Events, newEvent(EventWaiting, "%s", description))
			})
		}
	})
}

func (a *alloc) setWaiting(blocker bool) {
	a.r.mu.Lock()
	defer a.r.mu.Unlock()
	a.waiting = blocker
}

// countActive returns how many of the given allocations are on the node and not cleaned up.
func (r *Runner) countActive(ids []string) (left int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		if a, ok := r.allocs[id]; ok && (a.record() == nil || !a.record().Ended) {
			left++
		}
	}
	return left
}
