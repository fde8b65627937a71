package alloc

import (
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// Failure is the most recent task failure in a job, whether or not the task has since been restarted.
type Failure struct {
	AllocID  string
	Name     string
	NodeName string
	Task     string
	Restarts int
	state.CrashTail
}

// failureEvent returns the event for a task's most recent failure: a restart triggered by a health check, or the event
// that precedes an unrequested restart or the decision not to restart.
func failureEvent(t state.TaskState) (failure state.TaskEvent, found bool) {
	requested := false
	for i, e := range t.Events {
		switch e.Type {
		case state.TaskEventStarted, state.TaskEventRestartSignaled:
			requested = e.Type == state.TaskEventRestartSignaled
			if e.CheckRestart() {
				failure, found = e, true
			}
		case state.TaskEventRestarting, state.TaskEventNotRestarting:
			if i > 0 && !requested && !e.VoluntaryRestart() {
				failure, found = t.Events[i-1], true
			}
			requested = false
		}
	}
	return failure, found
}

// LastFailure returns the latest failure in the events of allocs, without the task's output. If the events no
// longer include one, it returns a restarted task with a zero Time.
func LastFailure(allocs []api.AllocListItem) (last *Failure) {
	for _, x := range allocs {
		if x.DesiredStatus != state.DesiredRun && x.ClientStatus != state.ClientFailed {
			continue
		}
		for _, name := range cli.SortedKeys(x.TaskStates) {
			t := x.TaskStates[name]
			e, found := failureEvent(t)
			if (found || t.Restarts > 0) && (last == nil || e.Time > last.Time) {
				last = &Failure{
					AllocID: x.ID, Name: x.Name, NodeName: x.NodeName, Task: name, Restarts: t.Restarts,
					CrashTail: state.CrashTail{Time: e.Time, Reason: e.Message},
				}
			}
		}
	}
	return last
}

// Print prints the failure and the task's output.
func (f *Failure) Print(w io.Writer) {
	if f == nil {
		return
	}
	fmt.Fprintf(w, "\nLast Failure\n  %s (%s) on %s, %s: task %q: %s\n", f.Name, cli.ShortID(f.AllocID, false),
		f.NodeName, cli.Time(f.Time), f.Task, cli.OneLine(SimplifyCheckNames(f.Reason)))
	writeOutput(w, "    ", &f.CrashTail)
	fmt.Fprintf(w, "  See: drover alloc status %s\n", cli.ShortID(f.AllocID, false))
}
