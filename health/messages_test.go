package health

import (
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestRestartNamesItsCheck(t *testing.T) {
	restarting := state.TaskEvent{Type: state.TaskEventRestarting}
	events := []state.TaskEvent{{Type: state.TaskEventRestartSignaled, Cause: cause.CheckFailing}, restarting}
	if got := decisiveEvent(events); !got.CheckRestart() {
		t.Errorf("got %+v, want the failed check", got)
	}

	events = append(events, state.TaskEvent{Type: state.TaskEventStarted}, restarting)
	if got := decisiveEvent(events); got.CheckRestart() {
		t.Error("a check of an earlier run is blamed")
	}
}
