package sched

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestHealthNamesAgentsThatCannotForwardLogs(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1", func(n *state.Node) { n.Level = 5 })
	w.node("n2", func(n *state.Node) { n.Level = 4 })
	problems := func() []state.Problem {
		return Overview(w.snap(), state.ClusterHealth{Leader: "n1"}, func(string) bool { return true }, w.now).Problems
	}
	if got := problems(); len(got) != 0 {
		t.Errorf("without a destination: %+v", got)
	}

	w.must(state.SetLogSettings{Settings: state.LogSettings{Endpoint: "http://127.0.0.1:4318"}, Time: w.now})
	if got := problems(); len(got) != 1 || !strings.Contains(got[0].Why, "agent on n2.") {
		t.Errorf("with a destination: %+v", got)
	}
}
