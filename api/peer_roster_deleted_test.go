package api

import (
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// A batch job can finish and be deleted between two polls.
func TestRosterExpectsOnlyFinishedAllocationsToVanish(t *testing.T) {
	for ended, want := range map[string]error{"a": nil, "b": ErrRoster} {
		var r Roster
		var req PollRequest
		now, rest := time.Now(), state.Digest{}.With("b")
		both := &PollResponse{Index: 1, NodeStatus: state.NodeStatusReady, Keep: []string{"a", "b"},
			ToRun: rest.With("a")}
		if err := r.Hear(&req, both, now); err != nil {
			t.Fatal(err)
		}

		r.Ask(&req, nil, now)
		r.Ended(ended)
		err := r.Hear(&req, &PollResponse{Index: 2, NodeStatus: state.NodeStatusReady, ToRun: rest}, now)
		r.Ask(&req, nil, now)
		if !errors.Is(err, want) || req.Since != 0 {
			t.Errorf("%s ended: got %v and a poll since %d, want %v and a full poll", ended, err, req.Since, want)
		}
	}
}
