package failfast

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestFatalExit(t *testing.T) {
	type events = []state.TaskEvent
	restart := state.TaskEvent{Type: state.TaskEventRestarting, Cause: cause.Other}
	requested := state.TaskEvent{Type: state.TaskEventRestarting, Cause: cause.UserRequest}
	final := state.TaskEvent{Type: state.TaskEventNotRestarting}
	legacy := state.TaskEvent{Type: final.Type, Message: "the error is not recoverable on this node"}
	pull := state.TaskEvent{Type: state.TaskEventDriverFailure, Message: "pull"}
	exit := state.TaskEvent{Type: state.TaskEventTerminated, Message: "exit"}
	later := state.TaskEvent{Type: exit.Type, Message: "exit", Time: int64(15 * time.Second)}

	for name, c := range map[string]struct {
		events events
		want   string
	}{
		"one crash":          {events{exit, restart}, ""},
		"two quick crashes":  {events{exit, restart, exit, restart}, ""},
		"three crashes":      {events{exit, restart, exit, restart, exit, restart}, "keeps exiting: exit"},
		"two slow crashes":   {events{exit, restart, later, restart}, "keeps exiting: exit"},
		"requested restarts": {events{exit, requested, later, requested}, ""},
		"no attempts left":   {events{exit, final}, "failed: exit"},
		"registry down":      {events{pull, restart, pull, restart, pull, final}, ""},
		"older agent":        {events{pull, legacy}, "cannot start: pull"},
	} {
		task := state.TaskState{State: state.TaskPending, Events: c.events, Restarts: len(c.events) / 2}
		if got := fatalExit(task); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
