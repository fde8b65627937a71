package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// lastFailure is the most recent failure of a task of a job, whether or not the task has been restarted since.
type lastFailure struct {
	AllocID  string
	Name     string
	NodeName string
	Task     string
	Restarts int
	state.CrashTail
}

// failureEvent returns the event with which a task last failed: the one before a restart that nobody requested, or
// before the decision not to restart.
func failureEvent(t state.TaskState) (failure state.TaskEvent, found bool) {
	requested := false
	for i, e := range t.Events {
		switch e.Type {
		case "Started", "Restart Signaled":
			requested = e.Type == "Restart Signaled"
			if e.CheckRestart() {
				failure, found = e, true
			}
		case "Restarting", "Not Restarting":
			if i > 0 && !requested && !e.VoluntaryRestart() {
				failure, found = t.Events[i-1], true
			}
			requested = false
		}
	}
	return failure, found
}

// findFailure returns the latest failure that the events of the allocations show, without the task's output. If the
// events no longer reach back to one, it returns a restarted task with a zero Time.
func findFailure(allocs []api.AllocListItem) (last *lastFailure) {
	for _, x := range allocs {
		if x.DesiredStatus != state.DesiredRun && x.ClientStatus != state.ClientFailed {
			continue
		}
		for _, name := range sortedKeys(x.TaskStates) {
			t := x.TaskStates[name]
			e, found := failureEvent(t)
			if (found || t.Restarts > 0) && (last == nil || e.Time > last.Time) {
				last = &lastFailure{
					AllocID: x.ID, Name: x.Name, NodeName: x.NodeName, Task: name, Restarts: t.Restarts,
					CrashTail: state.CrashTail{Time: e.Time, Reason: e.Message},
				}
			}
		}
	}
	return last
}

// failure reads the last failure among the allocations. It returns nil if there is none, or if it is that of an
// allocation in failed, which is shown anyway.
func (r *query) failure(
	ctx context.Context, c *api.Client, q api.QueryOptions, allocs, failed []api.AllocListItem,
) (*lastFailure, error) {
	last := findFailure(allocs)
	if last == nil || slices.ContainsFunc(failed, func(x api.AllocListItem) bool { return x.ID == last.AllocID }) {
		return nil, nil
	}
	row, err := fetch(r, q, func(q api.QueryOptions) (*api.AllocView, api.QueryMeta, error) {
		return c.Allocation(ctx, last.AllocID, q)
	})
	if isNotFound(err) {
		return nil, nil // it was collected since it was listed
	}
	if err != nil {
		return nil, err
	}
	if crash := row.TaskStates[last.Task].Crash; crash != nil && crash.Time >= last.Time {
		last.CrashTail = *crash
	}
	if last.Time == 0 {
		return nil, nil // its restarts were requested
	}
	return last, nil
}

func (f *lastFailure) write(w io.Writer) {
	if f == nil {
		return
	}
	fmt.Fprintf(w, "\nLast Failure\n  %s (%s) on %s, %s: task %q: %s\n", f.Name, shortID(f.AllocID, false), f.NodeName,
		when(f.Time), f.Task, oneLine(f.Reason))
	writeOutput(w, "    ", &f.CrashTail)
	fmt.Fprintf(w, "  See: drover alloc status %s\n", shortID(f.AllocID, false))
}
