package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// FaultOf returns what an allocation's node reports to be wrong with it, or "". An earlier failure of a task counts
// until the allocation is healthy again.
func FaultOf(a *state.Alloc) state.AllocFault {
	var failure, check, health state.AllocFault
	tasks := a.TaskStates.Map()
	for _, name := range a.TaskStates.Names() {
		t := tasks[name]
		h := HistoryOf(&t)
		recovered := a.Serves() && t.State != state.TaskPending
		switch {
		case h.StartError != "":
			return state.AllocCannotStart
		case t.Failed, h.Failed && !recovered:
			failure = state.AllocTaskFailed
		case slices.ContainsFunc(t.Checks, isFailing):
			check = state.AllocCheckFailing
		}
	}

	switch {
	case a.TerminalClient():
		return state.AllocTaskFailed
	case a.WaitsForVariable():
		return state.AllocVariableMissing
	case a.Health == state.HealthUnhealthy:
		health = state.AllocUnhealthy
	}
	return cmp.Or(failure, check, health)
}

func isFailing(c state.CheckState) bool { return c.Status == state.CheckCritical && !c.Restarting }

// History summarizes the latest restart of a task.
type History struct {
	Failed     bool          // the task was restarted because it exited, did not start, or failed a check
	Rebooted   bool          // the task was restarted because its node rebooted
	Signaled   bool          // the task is being stopped for a restart
	LastRun    time.Duration // duration of the last finished run, by the node's clock; 0 if unknown
	StartError string        // why the last attempt to start the task failed; "" if it succeeded
}

// HistoryOf reads the events of a task.
func HistoryOf(t *state.TaskState) (h History) {
	var started int64
	for i, e := range t.Events {
		if isStartFailure(t.Events[i:]) && t.State != state.TaskRunning {
			h.StartError = e.Message
		}

		switch e.Type {
		case state.TaskEventStarted:
			started, h.Signaled, h.StartError = e.Time, false, ""
		case state.TaskEventRestartSignaled:
			h.Signaled, h.Failed, h.Rebooted = true, e.CheckRestart(), false
		case state.TaskEventTerminated:
			if started != 0 {
				h.LastRun = time.Duration(max(0, e.Time-started))
			}
		case state.TaskEventRestarting:
			h.Failed = (h.Failed || !h.Signaled) && !e.VoluntaryRestart()
			h.Rebooted, h.Signaled = false, false
		case state.TaskEventRebooted:
			h = History{Rebooted: true}
		}
	}
	return h
}

// isStartFailure reports whether the first of a task's remaining events is a failed attempt to start it.
func isStartFailure(events []state.TaskEvent) bool {
	switch events[0].Type {
	case state.TaskEventDriverFailure, state.TaskEventSetupFailure, state.TaskEventArtifactFailure:
		return true
	case state.TaskEventTemplate: // also reports success
		return len(events) > 1 &&
			(events[1].Type == state.TaskEventRestarting || events[1].Type == state.TaskEventNotRestarting)
	}
	return false
}
