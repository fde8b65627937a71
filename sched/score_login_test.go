package sched

import (
	"testing"

	"github.com/drover-io/drover/internal/health/nodeattr"
	"github.com/drover-io/drover/state"
)

func (w *world) logIn(host string) {
	w.must(state.TurnDataKey{ID: "key", Key: make([]byte, 32)})
	login := state.RegistryLogin{Namespace: "default", Host: host, Sealed: []byte("x"), DataKey: "key"}
	w.must(state.PutRegistryLogin{Login: login})
}

func withoutLogins(n *state.Node) { n.Level = 5 }

func withLogins(n *state.Node) { n.Level, n.Attributes[nodeattr.Prepares] = state.MaxLevel, "true" }

func TestLoginAvoidsOlderAgents(t *testing.T) {
	auth := func(value string) any { return []any{map[string]any{"username": value, "password": value}} }
	for name, tt := range map[string]struct {
		config            map[string]any
		memory, wantOnOld int
	}{
		"login":           {map[string]any{"image": "ghcr.io/app"}, 100, 0},
		"optional secret": {map[string]any{"image": "ghcr.io/app", "auth": auth("${secret.a.b}")}, 100, 0},
		"own account":     {map[string]any{"image": "ghcr.io/app", "auth": auth("ci")}, 100, 1},
		"other registry":  {map[string]any{"image": "quay.io/app"}, 100, 1},
		"last resort":     {map[string]any{"image": "ghcr.io/app"}, 3000, 1},
	} {
		w := newWorld(t, DefaultOptions())
		w.node("n1", withoutLogins)
		w.node("n2", withLogins)
		w.logIn("ghcr.io")
		w.register(job("web", func(j *state.Job) {
			g := &j.TaskGroups[0]
			g.Count, g.Tasks[0].Config, g.Tasks[0].Resources.MemoryMB = 2, tt.config, tt.memory
		}))
		w.converge()

		got := map[string]int{}
		for a := range w.snap().Allocs() {
			got[a.NodeName]++
		}
		if got["n1"] != tt.wantOnOld || got["n2"] != 2-tt.wantOnOld {
			t.Errorf("%s: got %v, want %d of 2 on n1", name, got, tt.wantOnOld)
		}
	}
}

func TestLoginMovesOnlyUpdates(t *testing.T) {
	w := preparingWorld{newWorld(t, DefaultOptions()), func(*state.Job, *state.TaskGroup) {}}
	w.node("n1", withoutLogins)
	w.deploy("ghcr.io/app:1")
	w.node("n2", withLogins)
	w.logIn("ghcr.io")
	w.settle()
	w.wantOnlyVersion(0)
	plan := DefaultOptions().PlanRebalance(w.snap(), func(*state.Job) bool { return true }, w.now)
	if len(plan.Moves)+len(plan.Skipped) > 0 {
		t.Errorf("rebalancing: got %+v", plan)
	}

	w.edit = withoutSurge
	w.deploy("ghcr.io/app:2")
	w.wantOnlyVersion(0)
	if got := w.snap().Preparations(w.web()); len(got) != 1 || w.snap().Node(got[0].NodeID).Name != "n2" {
		t.Errorf("got %+v, want a preparation on n2", got)
	}
}
