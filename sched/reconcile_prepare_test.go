package sched

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

type groupEdit = func(*state.Job, *state.TaskGroup)

// preparingWorld runs the job "web" on three nodes that prepare allocations.
type preparingWorld struct {
	*world
	edit groupEdit
}

func newPreparingWorld(t *testing.T, edit groupEdit) preparingWorld {
	w := preparingWorld{newWorld(t, DefaultOptions()), edit}
	for _, name := range []string{"n1", "n2", "n3"} {
		w.node(name, func(n *state.Node) { n.Attributes[state.AttrPrepares] = "true" })
	}
	w.deploy("v1")
	return w
}

func (w preparingWorld) deploy(image string) {
	w.register(job("web", func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Tasks[0].Config["image"] = image
		g.Update = state.UpdateStrategy{
			MaxParallel: 1, HealthCheck: state.HealthTaskStates, MinHealthyTime: time.Second,
			HealthyDeadline: time.Minute, ProgressDeadline: 10 * time.Minute,
		}
		w.edit(j, g)
	}))
	w.settle()
}

func (w preparingWorld) settle() {
	for range 5 {
		w.converge()
		w.syncNodes()
	}
}

func (w preparingWorld) web() *state.Job { return w.snap().Job("default", "web") }

// respond reports a status for all preparations, and returns them.
func (w preparingWorld) respond(status state.PreparationStatus) []*state.Preparation {
	all := w.snap().Preparations(w.web())
	for _, p := range all {
		w.must(state.ReportPreparations{NodeID: p.NodeID, Status: map[string]state.PreparationStatus{p.ID: status}})
	}
	w.settle()
	return all
}

func (w preparingWorld) wantOnlyVersion(version uint64) {
	w.t.Helper()
	for a := range w.snap().Allocs() {
		if a.IsToRun() != (a.JobVersion == version) {
			w.t.Fatalf("%s of version %d should %s, want only %d", a.Name, a.JobVersion, a.DesiredStatus, version)
		}
	}

	want := w.web().TaskGroups[0].Count
	if w.web().Type == state.JobTypeSystem {
		want = 3
	}
	if got := len(w.toRun()); got != want {
		w.t.Fatalf("%d allocations should run, want %d", got, want)
	}
}

func withoutSurge(_ *state.Job, g *state.TaskGroup) { g.Update.MaxSurge = new(0) }

func updatesThatStopFirst() map[string]groupEdit {
	return map[string]groupEdit{
		"no surge":  withoutSurge,
		"singleton": func(_ *state.Job, g *state.TaskGroup) { g.Singleton = true },
		"ordered":   func(_ *state.Job, g *state.TaskGroup) { g.Count, g.Ordered = 2, true },
		"recreate":  func(_ *state.Job, g *state.TaskGroup) { g.Count, g.Update.Recreate = 2, true },
		"together":  func(_ *state.Job, g *state.TaskGroup) { g.Count, g.Update.MaxParallel = 5, 0 },
		"system":    func(j *state.Job, _ *state.TaskGroup) { j.Type = state.JobTypeSystem },
		"full":      func(_ *state.Job, g *state.TaskGroup) { g.Count, g.Tasks[0].Resources.MemoryMB = 3, 3000 },
		"system together": func(j *state.Job, g *state.TaskGroup) {
			j.Type, g.Update.MaxParallel = state.JobTypeSystem, 0
		},
		"static port": func(_ *state.Job, g *state.TaskGroup) {
			g.Count = 3
			g.Networks = []state.Network{{Mode: "host", ReservedPorts: []state.Port{{Label: "http", Value: 8080}}}}
		},
		"renamed": func(_ *state.Job, g *state.TaskGroup) {
			g.Name, g.Singleton = g.Tasks[0].Config["image"].(string), true
		},
		"renamed together": func(_ *state.Job, g *state.TaskGroup) {
			g.Name, g.Count, g.Update.MaxParallel = g.Tasks[0].Config["image"].(string), 2, 0
		},
		"other node": func(_ *state.Job, g *state.TaskGroup) {
			node := strings.Replace(g.Tasks[0].Config["image"].(string), "v", "n", 1)
			g.Singleton = true
			g.Constraints = []state.Constraint{{LTarget: "${node.unique.name}", Operand: "=", RTarget: node}}
		},
	}
}

func TestUpdateWaitsForPreparation(t *testing.T) {
	for name, edit := range updatesThatStopFirst() {
		t.Run(name, func(t *testing.T) {
			w := newPreparingWorld(t, edit)
			w.deploy("v2")
			w.respond(state.PreparationStatus{Error: "no such image", Failed: true})
			w.wantOnlyVersion(0)
			if c := status.OfJob(w.snap(), w.web()); !strings.Contains(c.Summary, "cannot start: no such image") {
				t.Errorf("the condition is %q", c.Summary)
			}

			w.deploy("v1")
			w.wantOnlyVersion(0)
			if left := w.snap().Preparations(w.web()); len(left) > 0 {
				t.Fatalf("a rollback left %+v", left[0])
			}

			w.deploy("v3")
			var prepared []*state.Preparation
			for range 3 {
				prepared = append(prepared, w.respond(state.PreparationStatus{Ready: true})...)
			}
			w.wantOnlyVersion(3)
			for _, p := range prepared {
				if a := w.latest(state.CopyName("web", p.TaskGroup, p.Index)); a.NodeID != p.NodeID {
					t.Errorf("%s was prepared on %s and placed on %s", a.Name, p.NodeID, a.NodeID)
				}
			}
			if left := w.snap().Preparations(w.web()); len(left) > 0 {
				t.Errorf("the update left %+v", left[0])
			}
		})
	}
}

func TestUpdateNeedsNoPreparation(t *testing.T) {
	for name, change := range map[string]func(preparingWorld, *state.Alloc){
		"broken": func(w preparingWorld, a *state.Alloc) {
			w.reportHealth(a, state.ClientPending, state.HealthUnhealthy)
			w.converge()
			w.wantOnlyVersion(0) // its replacement cannot start either
			w.deploy("v3")
		},
		"node does not prepare": func(w preparingWorld, a *state.Alloc) { w.node(a.NodeID) },
		"stopped":               func(w preparingWorld, a *state.Alloc) { w.must(state.StopAlloc{AllocID: a.ID}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newPreparingWorld(t, withoutSurge)
			w.deploy("v2")
			change(w, w.latest("web.web[0]"))
			w.settle()
			w.wantOnlyVersion(w.web().Version)
		})
	}
}

func TestFailedPreparationFailsDeployment(t *testing.T) {
	for _, failFast := range []bool{true, false} {
		w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) {
			g.Singleton, g.Update.FailFast = true, failFast
		})
		w.deploy("v2")
		w.respond(state.PreparationStatus{Error: "refused"})
		problems := Overview(w.snap(), healthyServers(), allNamespaces, w.now).Problems
		explains := func(p state.Problem) bool { return strings.Contains(p.Why, "refused") }
		if w.web().Rollout.Ended() || !slices.ContainsFunc(problems, explains) {
			t.Fatalf("after one error: %+v, problems %+v", w.web().Rollout, problems)
		}

		w.respond(state.PreparationStatus{Error: "refused", Failed: true})
		if got := w.web().Rollout.Failed(); got != failFast {
			t.Errorf("failed = %t with fail_fast = %t", got, failFast)
		}

		w.now += int64(time.Hour)
		w.settle()
		w.respond(state.PreparationStatus{Ready: true})
		w.wantOnlyVersion(0)
		if r := w.web().Rollout; !r.Failed() || !strings.Contains(r.Description, "cannot prepare web.web[0]: refused") {
			t.Errorf("the deployment is %s: %s", r.Status, r.Description)
		}
	}
}

func TestLostNodeAvoidsUnpreparedVersion(t *testing.T) {
	w := newPreparingWorld(t, withoutSurge)
	w.deploy("v2")
	w.respond(state.PreparationStatus{Error: "refused"})
	old := w.latest("web.web[0]")
	w.status(old.NodeID, state.NodeStatusDown)
	w.settle()
	if a := w.latest("web.web[0]"); a.ID == old.ID || a.JobVersion != 0 || !a.IsToRun() {
		t.Errorf("version %d should %s on %s, want version 0 on another node", a.JobVersion, a.DesiredStatus, a.NodeID)
	}
}

func TestRestartingReplicaWaitsForItsGroup(t *testing.T) {
	w := newPreparingWorld(t, updatesThatStopFirst()["static port"])
	w.deploy("v2")
	w.respond(state.PreparationStatus{Error: "refused"})
	w.reportHealth(w.latest("web.web[2]"), state.ClientPending, state.HealthStarting)
	w.settle()
	w.wantOnlyVersion(0)
}

func TestPromotingDuringAPreparation(t *testing.T) {
	w := newPreparingWorld(t, func(j *state.Job, g *state.TaskGroup) {
		j.Type, g.Update.Canary = state.JobTypeSystem, 1
	})
	w.deploy("v2")
	w.wantSummary("web", "is fetching the images and secrets")
	w.wantPromotionRefused(`0 of 1 healthy in group "web"`)
	w.wantOnlyVersion(0)
}

func TestForcedStopStartsNoUnpreparedVersion(t *testing.T) {
	edits := map[string]groupEdit{
		"stable":             withoutSurge,
		"without deployment": func(_ *state.Job, g *state.TaskGroup) { g.Count, g.Update.MaxParallel = 3, 0 },
		"singleton":          func(_ *state.Job, g *state.TaskGroup) { g.Singleton, g.Update.MaxParallel = true, 0 },
	}
	for name, edit := range edits {
		t.Run(name, func(t *testing.T) {
			w := newPreparingWorld(t, edit)
			w.deploy("v2")
			w.respond(state.PreparationStatus{Error: "refused"})
			old := w.latest("web.web[0]")
			w.must(state.SetDrain{NodeID: old.NodeID, Drain: &state.Drain{Deadline: w.now}, Time: w.now})
			w.settle()
			if a := w.latest("web.web[0]"); a.ID == old.ID || a.JobVersion != 0 || !a.IsToRun() {
				t.Fatalf("version %d should %s on %s, want 0 elsewhere", a.JobVersion, a.DesiredStatus, a.NodeID)
			}

			for range 3 {
				w.respond(state.PreparationStatus{Ready: true})
			}
			w.wantOnlyVersion(1)
		})
	}
}

func TestGarbageKeepsPredecessorOfWaitingUpdate(t *testing.T) {
	w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) {
		g.Update.MaxParallel = 0
		g.Tasks[0].Templates = []state.Template{
			{EmbeddedTmpl: "A=b", DestPath: "secrets/env", ChangeMode: state.ChangeRestart, Perms: "0644"},
		}
	})
	w.deploy("v2")
	old := w.latest("web.web[0]")
	survives := func() bool {
		for _, cmd := range GarbageNow(w.snap(), w.now) {
			w.must(cmd)
		}
		return w.snap().Alloc(old.ID) != nil
	}

	w.status(old.NodeID, state.NodeStatusDown)
	w.converge()
	if !survives() {
		t.Fatal("the old allocation is collected before the update has started")
	}
	w.settle()
	if survives() {
		t.Error("the old allocation is kept after the update has started")
	}
}

func TestOldVersionRestartsOnceANodeFits(t *testing.T) {
	w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) { g.Update.MaxParallel = 0 })
	w.deploy("v2")
	w.respond(state.PreparationStatus{Error: "refused"})
	for n := range w.snap().Nodes() {
		w.must(state.SetDrain{NodeID: n.ID, Drain: &state.Drain{Deadline: w.now}, Time: w.now})
	}
	w.settle()

	w.node("n4", func(n *state.Node) { n.Attributes[state.AttrPrepares] = "true" })
	w.settle()
	if a := w.latest("web.web[0]"); a.JobVersion != 0 || !a.IsToRun() {
		t.Fatalf("version %d should %s on %s, want 0 on the new node", a.JobVersion, a.DesiredStatus, a.NodeID)
	}
}
