package alloc

import (
	"testing"

	"github.com/drover-io/drover/state"
)

// TestVoluntaryRestartIsNoFailure checks that a requested restart is not reported as a failure, even after the event
// that requested it has been dropped.
func TestVoluntaryRestartIsNoFailure(t *testing.T) {
	for message, want := range map[string]bool{
		state.RestartByUser: false, "secrets/env changed": false, "restarting in 15s (restart 1 of 2 within 30m)": true,
	} {
		events := []state.TaskEvent{{Type: "Terminated", ExitCode: 143}, {Type: "Restarting", Message: message}}
		if _, got := failureEvent(state.TaskState{Events: events}); got != want {
			t.Errorf("%q: failure = %v, want %v", message, got, want)
		}
	}
}
