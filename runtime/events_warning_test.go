package runtime

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestWarningOutlastsNewerEvents(t *testing.T) {
	events := []state.TaskEvent{{Type: EventReceived}, {Type: state.TaskEventWarning}}
	for code := range 100 {
		events = addEvents(events, state.TaskEvent{Type: EventTerminated, ExitCode: code})
	}

	n := len(events)
	if n != state.MaxTaskEvents || events[0].Type != state.TaskEventWarning || events[n-1].ExitCode != 99 {
		t.Errorf("got %+v", events)
	}
}
