package server

import (
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
)

func TestCheckRemoval(t *testing.T) {
	for _, tc := range []struct {
		name    string
		remove  string
		voters  string // upper-case voters are reachable
		wantErr string // expected error; "" if the removal is allowed
	}{
		{"dead server of three", "c", "ABc", ""},
		{"live server of three", "B", "ABC", ""},
		{"the leader of three", "A", "ABC", ""},
		{"the last voter", "A", "A", "A is the last voter"},
		{"dead server of two", "b", "Ab", ""},
		{"live server of two", "A", "Ab",
			"removing server A would lose quorum: 0 of 1 remaining voters would be reachable, but quorum requires 1"},
		{"live server of three, with one dead", "B", "ABc",
			"removing server B would lose quorum: 1 of 2 remaining voters would be reachable, but quorum requires 2"},
		{"dead server of five, with two dead", "d", "ABCde", ""},
		{"live server of five, with two dead", "C", "ABCde",
			"2 of 4 remaining voters would be reachable, but quorum requires 3"},
		{"dead server of five, with three dead", "c", "ABcde",
			"2 of 4 remaining voters would be reachable, but quorum requires 3"},
		{"a non-voter", "X", "Ab", ""},
	} {
		var peers []consensus.Peer
		for _, id := range strings.Split(tc.voters, "") {
			peers = append(peers, consensus.Peer{ID: id, Voter: true})
		}
		peers = append(peers, consensus.Peer{ID: "X"}) // a non-voter does not affect quorum
		isReachable := func(p consensus.Peer) bool { return p.ID == strings.ToUpper(p.ID) }
		err := checkRemoval(tc.remove, peers, isReachable, func(string) string { return "" })
		if (err == nil) != (tc.wantErr == "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
			t.Errorf("%s: %v, want %q", tc.name, err, tc.wantErr)
		}
		var e *api.Error
		if errors.As(err, &e) && e.Next == "" {
			t.Errorf("%s: %v suggests no next step", tc.name, err)
		}
	}
}
