package sched

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestStandings holds how jobs stand against the problems of the overview: lists and overview must not disagree.
func TestStandings(t *testing.T) {
	w := newWorld(t, Options{})
	see := func(what string, want map[string]state.Standing) {
		t.Helper()
		troubled := map[string]bool{}
		for _, p := range Overview(w.snap(), wellServers(), inAll, w.now).Problems {
			troubled[p.Subject.ID] = troubled[p.Subject.ID] || p.Subject.Type == "job"
		}
		standing := Standings(w.snap(), w.now)
		for j := range w.snap().Jobs() {
			got := standing(j)
			if got != want[j.ID] {
				t.Errorf("%s: %s is %q, want %q", what, j.ID, got, want[j.ID])
			}
			needs := got.Rank() <= state.StandingPromote.Rank() && got != state.StandingMissing
			if needs != troubled[j.ID] {
				t.Errorf("%s: %s is %q, and the overview has a problem: %t", what, j.ID, got, troubled[j.ID])
			}
		}
	}
	w.node("n1")
	w.node("n2")
	w.register(job("web", func(j *state.Job) { j.TaskGroups[0].Count = 3 }))
	w.settle()
	see("placed", map[string]state.Standing{"web": state.StandingStarting})
	w.obey()
	see("running", map[string]state.Standing{"web": state.StandingRunning})
	w.register(job("big", func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 5000 }))
	w.settle()
	see("no place", map[string]state.Standing{"web": state.StandingRunning, "big": state.StandingUnplaced})
	w.must(state.StopJob{Namespace: "default", JobID: "big", Time: w.now})
	w.report(w.latest("web.web[1]"), state.ClientFailed)
	see("failed", map[string]state.Standing{"web": state.StandingFailing, "big": state.StandingStopped})
	w.now += int64(time.Minute)
	w.settle()
	w.obey()
	see("replaced", map[string]state.Standing{"web": state.StandingRunning, "big": state.StandingStopped})
	w.status("n1", state.NodeStatusDisconnected)
	w.status("n2", state.NodeStatusDisconnected)
	see("silent nodes", map[string]state.Standing{"web": state.StandingMissing, "big": state.StandingStopped})
}
