package sched

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestStandings checks that the job statuses in lists agree with the problems in the overview.
func TestStandings(t *testing.T) {
	w := newWorld(t, Options{})
	expect := func(step string, want map[string]state.Standing) {
		t.Helper()
		unhealthy := map[string]bool{}
		for _, p := range Overview(w.snap(), healthyServers(), allNamespaces, w.now).Problems {
			unhealthy[p.Subject.ID] = unhealthy[p.Subject.ID] || p.Subject.Type == "job"
		}
		statusOf := healthInput(w.snap(), w.now).Standings()
		for j := range w.snap().Jobs() {
			got := statusOf(j)
			if got != want[j.ID] {
				t.Errorf("%s: %s is %q, want %q", step, j.ID, got, want[j.ID])
			}
			needs := got.Rank() <= state.StandingPromote.Rank() && got != state.StandingMissing
			if needs != unhealthy[j.ID] {
				t.Errorf("%s: %s is %q, and the overview has a problem: %t", step, j.ID, got, unhealthy[j.ID])
			}
		}
	}
	w.node("n1")
	w.node("n2")
	w.register(job("web", func(j *state.Job) { j.TaskGroups[0].Count = 3 }))
	w.converge()
	expect("placed", map[string]state.Standing{"web": state.StandingStarting})
	w.syncNodes()
	expect("running", map[string]state.Standing{"web": state.StandingRunning})
	w.register(job("big", func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 5000 }))
	w.converge()
	expect("unplaced", map[string]state.Standing{"web": state.StandingRunning, "big": state.StandingUnplaced})
	w.must(state.StopJob{Namespace: "default", JobID: "big", Time: w.now})
	w.report(w.latest("web.web[1]"), state.ClientFailed)
	expect("failed", map[string]state.Standing{"web": state.StandingFailing, "big": state.StandingStopped})
	w.now += int64(time.Minute)
	w.converge()
	w.syncNodes()
	expect("replaced", map[string]state.Standing{"web": state.StandingRunning, "big": state.StandingStopped})
	w.status("n1", state.NodeStatusDisconnected)
	w.status("n2", state.NodeStatusDisconnected)
	expect("unreachable nodes", map[string]state.Standing{"web": state.StandingMissing, "big": state.StandingStopped})
}

func TestStandingOfAPeriodicJobFollowsItsLastRun(t *testing.T) {
	w := newKeptWorld(t, nightly)
	for _, night := range []struct {
		status string
		want   state.Standing
	}{{state.ClientFailed, state.StandingFailing}, {state.ClientComplete, state.StandingScheduled}} {
		w.reportJob(w.nextNight(), night.status)

		if got := healthInput(w.snap(), w.now).Standings()(w.snap().Job("default", "web")); got != night.want {
			t.Errorf("after a %s run: got %q, want %q", night.status, got, night.want)
		}
	}
}
