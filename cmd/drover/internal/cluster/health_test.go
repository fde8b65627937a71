package cluster

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestHealthShowsWarnings(t *testing.T) {
	o := &state.Overview{Nodes: state.NodeCounts{Ready: 2}, Warnings: []state.Problem{{
		Subject: state.Subject{Name: "n1"}, What: "is at risk", Why: "A reason.",
		Suggestions: []state.Suggested{{Text: "See it", Command: "drover node status n1"}},
	}}}
	const want = "All is well: 0 of 0 allocations running on 2 nodes.\n\n" +
		"Warning: n1: is at risk\n  A reason.\n  See it: drover node status n1\n"
	var got strings.Builder
	if err := writeHealth(&got, o); err != nil || got.String() != want {
		t.Errorf("got %q, %v, want %q", got.String(), err, want)
	}
}
