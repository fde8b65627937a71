package apiserver

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestWaitingForDependencyIsNoFailure(t *testing.T) {
	for unplaced, want := range []bool{false, true} {
		j := &state.Job{Blocked: &state.Blocked{Groups: map[string]int{"web": unplaced}}}
		e := &state.Event{Type: state.EventJobUpdated, Payload: state.EventPayload{Job: j}}
		if got := isFailure(e); got != want {
			t.Errorf("with %d unplaced allocations: got %t, want %t", unplaced, got, want)
		}
	}
}
