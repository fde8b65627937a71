package sched

import (
	"bytes"
	"testing"

	"github.com/drover-io/drover/state"
)

// variableWorld has a job of six that serve and read app/db.
func variableWorld(t *testing.T) (w *world, put func(path string), renew func() []string) {
	w = newWorld(t, Options{})
	w.must(state.TurnDataKey{ID: "k", Key: bytes.Repeat([]byte{1}, 32)})
	put = func(path string) {
		next := uint64(1)
		if v := w.snap().Variable("default", path); v != nil {
			next = v.Version + 1
		}
		w.must(state.PutVariable{Variable: &state.Variable{
			Namespace: "default", Path: path, Version: next, DataKey: "k", Sealed: []byte("x"),
		}})
	}
	put("app/db")
	w.node("n1")
	j := job("web")
	j.TaskGroups[0].Count = 6
	j.TaskGroups[0].Tasks[0].Templates = []state.Template{{EmbeddedTmpl: `{{ with nomadVar "app/db" }}{{ end }}`,
		DestPath: "secrets/db", ChangeMode: state.ChangeRestart, Perms: "0644"}}
	w.register(j)
	w.settle()
	for a := range w.snap().AllocsByJob("default", "web") {
		w.say(a, state.ClientRunning, state.HealthHealthy)
	}
	w.settle()
	var c VariableCursor
	return w, put, func() []string {
		var cmds []state.Command
		if cmds, c = RenewVariables(w.snap(), c); len(cmds) == 0 {
			return nil
		}
		w.must(cmds[0])
		return cmds[0].(state.RenewVariables).Allocs
	}
}

// TestVariablesInWaves: a changed variable reaches as many allocations at a time as the update says, the next ones once
// those serve.
func TestVariablesInWaves(t *testing.T) {
	w, put, renew := variableWorld(t)
	put("other")
	if got := renew(); got != nil {
		t.Errorf("they read what nobody told them of: %v", got)
	}
	put("app/db")
	seen := map[string]bool{}
	for range 6 {
		got := renew()
		if len(got) != 1 || seen[got[0]] {
			t.Fatalf("after %d: %v", len(seen), got)
		}
		seen[got[0]] = true
		if more := renew(); more != nil {
			t.Fatalf("%v follow before %v serves", more, got)
		}
		w.say(w.snap().Alloc(got[0]), state.ClientRunning, state.HealthHealthy)
	}
	if got := renew(); got != nil {
		t.Errorf("once more: %v", got)
	}
	if cmds, _ := RenewVariables(w.snap(), VariableCursor{}); cmds != nil {
		t.Errorf("a new leader begins anew: %v", cmds)
	}
}

// TestBadVariable: the first allocation that does not serve with it keeps the others from it, however it fails, until
// it is put right.
func TestBadVariable(t *testing.T) {
	for name, fail := range map[string]func(w *world, a *state.Alloc){
		"unhealthy": func(w *world, a *state.Alloc) { w.say(a, state.ClientRunning, state.HealthUnhealthy) },
		"failed":    func(w *world, a *state.Alloc) { w.say(a, state.ClientFailed, state.HealthUnhealthy) },
	} {
		t.Run(name, func(t *testing.T) {
			w, put, renew := variableWorld(t)
			put("app/db")
			first := renew()
			fail(w, w.snap().Alloc(first[0]))
			for range 3 {
				if got := renew(); got != nil {
					t.Fatalf("%v follow", got)
				}
				w.pass()
			}
			put("app/db")
			if got := renew(); name == "unhealthy" && (len(got) != 1 || got[0] != first[0]) {
				t.Errorf("put right, %v read it, not %v", got, first)
			}
		})
	}
}

// TestVariablesOfOlderAgent: an agent of level 3 stays a member of a cluster at level 4. It does not report what its
// templates read, so the leader follows the variables that they name.
func TestVariablesOfOlderAgent(t *testing.T) {
	w, put, renew := variableWorld(t)
	for n := range w.snap().Nodes() {
		older := *n
		older.Level = 3
		w.must(state.RegisterNode{Node: &older, Time: w.now})
	}
	for a := range w.snap().AllocsByJob("default", "web") {
		w.seqs++
		tasks := map[string]state.TaskState{"main": {State: state.TaskRunning}}
		w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
			NodeID: a.NodeID, Boot: w.snap().Node(a.NodeID).Boot, Seq: w.seqs,
			Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientRunning, Tasks: tasks}},
		}}})
	}
	if got := renew(); got != nil {
		t.Fatalf("%v get a grant although nothing has changed", got)
	}
	put("app/db")
	if first, second := renew(), renew(); len(first) != 1 || second != nil {
		t.Errorf("grants %v, then %v; want one, then none until it is healthy", first, second)
	}
}
