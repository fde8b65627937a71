package sched

import (
	"bytes"
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

// variableWorld returns a world with a job of six healthy allocations that read app/db.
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
	w.converge()
	for a := range w.snap().AllocsByJob("default", "web") {
		w.reportHealth(a, state.ClientRunning, state.HealthHealthy)
	}
	w.converge()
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

// TestVariablesInWaves checks that a changed variable reaches max_parallel allocations at a time, and the next ones
// only after those are healthy.
func TestVariablesInWaves(t *testing.T) {
	w, put, renew := variableWorld(t)
	put("other")
	if got := renew(); got != nil {
		t.Errorf("an unrelated variable caused grants: %v", got)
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
			t.Fatalf("%v were granted before %v became healthy", more, got)
		}
		w.reportHealth(w.snap().Alloc(got[0]), state.ClientRunning, state.HealthHealthy)
	}
	if got := renew(); got != nil {
		t.Errorf("unexpected extra grants: %v", got)
	}
	if cmds, _ := RenewVariables(w.snap(), VariableCursor{}); cmds != nil {
		t.Errorf("a new leader repeated grants: %v", cmds)
	}
}

// TestBadVariable checks that the first allocation that fails with a new value stops the delivery until the value is
// fixed.
func TestBadVariable(t *testing.T) {
	for name, fail := range map[string]func(w *world, a *state.Alloc){
		"unhealthy": func(w *world, a *state.Alloc) { w.reportHealth(a, state.ClientRunning, state.HealthUnhealthy) },
		"failed":    func(w *world, a *state.Alloc) { w.reportHealth(a, state.ClientFailed, state.HealthUnhealthy) },
	} {
		t.Run(name, func(t *testing.T) {
			w, put, renew := variableWorld(t)
			put("app/db")
			first := renew()
			fail(w, w.snap().Alloc(first[0]))
			for range 3 {
				if got := renew(); got != nil {
					t.Fatalf("unexpected grants: %v", got)
				}
				w.pass()
			}
			put("app/db")
			if got := renew(); name == "unhealthy" && (len(got) != 1 || got[0] != first[0]) {
				t.Errorf("after the fix, got grants %v, want %v", got, first)
			}
		})
	}
}

// TestPrefixIsListedOncePerJob checks that the comparison lists a prefix once, and not for each allocation that has
// read it. A list is visible in the heap allocations, because it parses the job's templates.
func TestPrefixIsListedOncePerJob(t *testing.T) {
	w, put, _ := variableWorld(t)
	listed := state.VariableDependency{Path: "app/", Prefix: true, Count: 1,
		Index: w.snap().Variable("default", "app/db").ModifyIndex}
	allocs := slices.Collect(w.snap().AllocsByJob("default", "web"))
	costWith := func(readers []*state.Alloc) float64 {
		for _, a := range readers {
			w.seqs++
			main := state.TaskState{State: state.TaskRunning, Variables: []state.VariableDependency{listed}}
			w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
				NodeID: a.NodeID, Boot: w.snap().Node(a.NodeID).Boot, Seq: w.seqs,
				Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientRunning, Health: state.HealthHealthy,
					Tasks: map[string]state.TaskState{"main": main}}},
			}}})
		}
		return testing.AllocsPerRun(5, func() {
			if cmds, _ := RenewVariables(w.snap(), VariableCursor{}); len(cmds) > 0 {
				t.Errorf("nothing has changed, but got %v", cmds)
			}
		})
	}
	if one, all := costWith(allocs[:1]), costWith(allocs); all > one {
		t.Errorf("got %v heap allocations with %d readers of the prefix, and %v with one", all, len(allocs), one)
	}
	put("app/db/replica")
	if cmds, _ := RenewVariables(w.snap(), VariableCursor{}); len(cmds) == 0 {
		t.Error("a new variable with the prefix caused no grant")
	}
}
