package sched

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// graceWorld updates the job "web", whose tasks have an hour to stop and whose progress deadline is a minute.
type graceWorld struct{ *world }

func newGraceWorld(t *testing.T, count int, update string) graceWorld {
	w := graceWorld{newWorld(t, Options{})}
	w.node("a")
	for _, image := range []string{"v1", "v2"} {
		w.register(sized("web", count, 100, func(_ *state.Job, g *state.TaskGroup) {
			(&story{t: t}).updateOf(g, update)
			g.Tasks[0].Config["image"], g.Tasks[0].KillTimeout = image, time.Hour
			g.Singleton = count == 1
		}))
		if image == "v1" {
			w.settle()
		}
	}
	w.converge()
	return w
}

func (w graceWorld) wantAfter(d time.Duration, status string) {
	w.t.Helper()
	w.now += int64(d)
	w.converge()
	if r := w.snap().Job("default", "web").Rollout; r.Status != status {
		w.t.Fatalf("the deployment is %s, want %s: %s", r.Status, status, r.Description)
	}
}

func TestGracePeriodDoesNotUseUpTheDeadline(t *testing.T) {
	w := newGraceWorld(t, 1, "default")
	w.wantAfter(50*time.Minute, state.RolloutRunning)
	w.report(w.latest("web.web[0]"), state.ClientComplete)
	w.wantAfter(0, state.RolloutRunning)
	w.wantAfter(59*time.Second, state.RolloutRunning)
	w.wantAfter(time.Second, state.RolloutFailed)
}

func TestDeadlineRunsAfterTheGracePeriod(t *testing.T) {
	w := newGraceWorld(t, 1, "default")
	w.wantAfter(time.Hour+59*time.Second, state.RolloutRunning)
	w.wantAfter(time.Second, state.RolloutFailed)
}

func TestSlowStopDoesNotProtectABadVersion(t *testing.T) {
	w := newGraceWorld(t, 2, "default")
	w.reportHealth(w.latest("web.web[0]"), state.ClientRunning, state.HealthHealthy)
	w.wantAfter(0, state.RolloutRunning)
	if first := w.allocsNamed("web.web[0]")[0]; !first.TerminalDesired() || w.latest("web.web[1]").JobVersion != 1 {
		t.Fatal("the deployment has not moved on to the second slot")
	}
	w.wantAfter(time.Minute, state.RolloutFailed)
}

func TestCutOffNodeGetsTheWholeGracePeriod(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	w.register(sized("web", 1, 100, func(_ *state.Job, g *state.TaskGroup) {
		g.Disconnect = &state.Disconnect{Replace: true, Reconcile: "best_score", StopOnClientAfter: time.Minute}
		g.Tasks[0].KillTimeout = 10 * time.Minute
	}))
	w.settle()
	w.node("b")
	w.status("a", state.NodeStatusDown)

	w.now += int64(11 * time.Minute)
	w.converge()
	if a := w.latest("web.web[0]"); a.NodeID != "a" {
		t.Fatal("the replacement starts while the original may be stopping")
	}
	w.now += int64(cutOffGrace)
	w.converge()
	if a := w.latest("web.web[0]"); a.NodeID != "b" {
		t.Fatal("the allocation is not replaced")
	}
}

func TestAllocationOutOfTimeHasFailed(t *testing.T) {
	for _, kind := range []string{state.JobTypeBatch, state.JobTypeSysBatch} {
		w := keptWorld{healthWorld{newWorld(t, Options{}), t}}
		w.node("a")
		w.register(sized("web", 1, 100, func(j *state.Job, g *state.TaskGroup) {
			j.Type, g.MaxRunDuration, g.Update = kind, time.Minute, state.UpdateStrategy{}
		}))
		w.settle()

		w.seqs++
		a := w.latest("web.web[0]")
		task := state.TaskState{State: state.TaskDead, Events: []state.TaskEvent{{Type: state.TaskEventTimedOut}}}
		r := state.AllocReport{ID: a.ID, Status: state.ClientComplete, Tasks: map[string]state.TaskState{"main": task}}
		w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
			NodeID: "a", Boot: w.snap().Node("a").Boot, Seq: w.seqs, Allocs: []state.AllocReport{r},
		}}})
		w.now += int64(time.Hour)
		w.converge()

		if last := w.latest("web.web[0]"); last.ID != a.ID || last.ClientStatus != state.ClientFailed {
			t.Errorf("%s: the last allocation is %s, and a replacement: %t", kind, last.ClientStatus, last.ID != a.ID)
		}
		w.reports("web")
	}
}
