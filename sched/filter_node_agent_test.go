package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestAnOldAgentKeepsItsAllocationsAndGetsNoOthers(t *testing.T) {
	onEveryNode := func(j *state.Job) { j.Type = state.JobTypeSystem }
	w := newWorld(t, Options{})
	w.node("n1")
	w.register(job("service"))
	w.register(job("system", onEveryNode))
	w.converge()

	w.node("n1", func(n *state.Node) { n.Level = feature.MinLevel - 1 })
	w.register(job("later-service"))
	w.register(job("later-system", onEveryNode))
	w.converge()
	wantRunning := func(want int) {
		t.Helper()
		got := 0
		for a := range w.snap().Allocs() {
			if a.TerminalDesired() {
				t.Errorf("an allocation of %s was stopped", a.JobID)
			}
			got++
		}
		if got != want {
			t.Errorf("got %d allocations, want %d", got, want)
		}
	}
	wantRunning(2)

	w.node("n1")
	w.converge()
	wantRunning(4)
}
