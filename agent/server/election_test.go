package server

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/consensus"
)

func TestTransferSucceedsOnlyIfItsTargetWins(t *testing.T) {
	for winner, want := range map[string]error{"n2": nil, "n3": consensus.ErrNotLeader} {
		seen := []string{"", "", winner}
		leader := func() (id, addr string) {
			id, seen = seen[0], seen[1:]
			return id, ""
		}
		if err := awaitElection(t.Context(), leader, "n2"); !errors.Is(err, want) {
			t.Errorf("%s wins: got %v, want %v", winner, err, want)
		}
	}
}
