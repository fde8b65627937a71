package runtime

import (
	"context"
	"fmt"
	"slices"
)

// awaitRoom waits until the allocations that it preempts and the earlier writers of its volumes have ended, or until it
// is to end itself. It returns false when ctx ended.
func (a *alloc) awaitRoom(ctx context.Context) bool {
	rec := a.record()
	if len(rec.Alloc.After()) == 0 && !rec.mayWaitForWriters() {
		return true
	}
	a.setWaiting(true) // before the first look: of who ends after it, it is told
	defer a.setWaiting(false)
	for told := 0; ; {
		others := rec.Alloc.After()
		if rec.mayWaitForWriters() {
			others = slices.Compact(slices.Sorted(slices.Values(append(a.r.earlierWriters(rec), others...))))
		}
		left := a.r.notEnded(others)
		if left == 0 {
			return ctx.Err() == nil
		}
		if left != told {
			told = left
			a.noteWaiting(left)
		}
		select {
		case <-a.moved:
			if a.record().over() != nil {
				return ctx.Err() == nil
			}
		case <-a.stop:
			a.noteStop()
			return ctx.Err() == nil
		case <-ctx.Done():
			return false
		}
	}
}

// noteWaiting has the tasks say how many others are left.
func (a *alloc) noteWaiting(left int) {
	what := fmt.Sprintf("waits for %d allocations on this node to end", left)
	if left == 1 {
		what = "waits for another allocation on this node to end"
	}
	a.note(func(rec *record) {
		for name := range rec.Tasks {
			rec.setTask(name, func(t *taskRecord) {
				t.State.Events = addEvents(t.State.Events, event(EventWaiting, "%s", what))
			})
		}
	})
}

func (a *alloc) setWaiting(waits bool) {
	a.r.mu.Lock()
	defer a.r.mu.Unlock()
	a.waits = waits
}

// notEnded counts those of some allocations of which something may be left on the node.
func (r *Runner) notEnded(ids []string) (left int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		if a, here := r.allocs[id]; here && (a.record() == nil || !a.record().Ended) {
			left++
		}
	}
	return left
}
