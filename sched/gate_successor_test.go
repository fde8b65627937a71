package sched

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestDrainStopsFirstOnlyOncePrepared(t *testing.T) {
	for name, edit := range map[string]groupEdit{
		"no surge":  withoutSurge,
		"singleton": func(_ *state.Job, g *state.TaskGroup) { g.Singleton = true },
		"no image": func(j *state.Job, g *state.TaskGroup) {
			withoutSurge(j, g)
			g.Tasks[0].Config = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPreparingWorld(t, edit)
			old := w.latest("web.web[0]")
			drain := func(d *state.Drain) {
				w.must(state.SetDrain{NodeID: old.NodeID, Drain: d, Time: w.now})
				w.settle()
			}

			drain(&state.Drain{})
			rows := w.respond(state.PreparationStatus{Error: "no such variable", Failed: true})
			if len(rows) != 1 || rows[0].NodeID == old.NodeID || !w.snap().Alloc(old.ID).Serves() {
				t.Fatalf("preparations %+v; want one on another node, while the allocation serves", rows)
			}

			drain(nil)
			if rows := w.snap().Preparations(w.web()); len(rows) > 0 {
				t.Fatalf("the canceled drain left %+v", rows[0])
			}

			drain(&state.Drain{})
			rows = w.respond(state.PreparationStatus{Ready: true})
			if a := w.latest("web.web[0]"); a.NodeID != rows[0].NodeID || !a.Serves() {
				t.Errorf("the allocation is %s on %s, want running on %s", a.ClientStatus, a.NodeID, rows[0].NodeID)
			}
		})
	}
}

func TestSurplusStopsOnlyForPreparedSlot(t *testing.T) {
	count := 3
	w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) {
		g.Count, g.Tasks[0].Resources.MemoryMB = count, 3000
	})
	w.status(w.latest("web.web[0]").NodeID, state.NodeStatusDown)
	w.settle()

	count = 2
	w.deploy("v2")
	if !w.latest("web.web[2]").Serves() {
		t.Fatal("index 2 stopped before index 0 was prepared")
	}

	w.respond(state.PreparationStatus{Ready: true})
	if got, want := w.latest("web.web[0]"), w.latest("web.web[2]"); got.NodeID != want.NodeID || !got.Serves() {
		t.Errorf("index 0 is %s on %s, want running on %s", got.ClientStatus, got.NodeID, want.NodeID)
	}
}

func TestFailFastIgnoresStrandedSlot(t *testing.T) {
	w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) {
		g.Count, g.Tasks[0].Resources.MemoryMB, g.Update.FailFast = 3, 3000, true
	})
	w.status(w.latest("web.web[0]").NodeID, state.NodeStatusDown)
	w.deploy("v2")

	for range 4 {
		w.now += int64(time.Minute) // the image is large
		w.settle()
		w.respond(state.PreparationStatus{Ready: true})
	}
	if r := w.web().Rollout; r.Status != state.RolloutSuccessful {
		t.Errorf("the deployment is %s (%s), want successful", r.Status, r.Description)
	}
}

func TestOrderedGroupWaitsForStrandedSlot(t *testing.T) {
	w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) {
		g.Count, g.Tasks[0].Resources.MemoryMB, g.Ordered = 3, 3000, true
	})
	w.status(w.latest("web.web[0]").NodeID, state.NodeStatusDown)
	w.deploy("v2")

	w.respond(state.PreparationStatus{Ready: true})
	if a := w.latest("web.web[2]"); a.JobVersion != 0 || !a.Serves() {
		t.Errorf("index 2 is %s with version %d, want running with version 0", a.ClientStatus, a.JobVersion)
	}
}

func TestOriginalServesUntilKeptReplacementIsReady(t *testing.T) {
	w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) {
		g.Disconnect = &state.Disconnect{LostAfter: time.Hour, Replace: true, Reconcile: state.ReconcileKeepReplacement}
	})
	original := w.latest("web.web[0]")
	w.status(original.NodeID, state.NodeStatusDown)
	w.converge()
	w.rejoin(original.NodeID)
	w.converge()
	if !w.snap().Alloc(original.ID).Serves() {
		t.Fatal("the original stopped while its replacement was pending")
	}

	w.settle()
	if w.snap().Alloc(original.ID).IsToRun() || !w.latest("web.web[0]").Serves() {
		t.Error("the ready replacement did not take the original's place")
	}
}
