package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

func TestPeriodicRunsHaveAShareOfMemory(t *testing.T) {
	ts := newTestStore(t)
	ts.apply(state.RaiseLevel{Term: 1, Level: state.MaxLevel, Time: ts.now})
	for namespace, size := range map[string]int{"default": 100_000, "shop": 100_000, "bank": 1} {
		task := state.Task{Name: "t", Env: map[string]string{"A": strings.Repeat("a", size)}}
		ts.apply(state.RegisterJob{Time: ts.now, Job: &state.Job{
			Namespace: namespace, ID: "tick", Type: state.JobTypeBatch, NodePool: "default",
			Periodic:   &state.Periodic{Enabled: true, Specs: []string{"* * * * * * *"}},
			TaskGroups: []state.TaskGroup{{Name: "g", Count: 1, Tasks: []state.Task{task}}},
		}})
	}

	l := launcher{share: 200_000}
	launch := func() {
		snap := ts.store.Snapshot()
		cmds, _ := l.launches(snap, ts.now, snap.Date(ts.now))
		for _, cmd := range cmds {
			ts.apply(cmd)
		}
	}
	runs := func(namespace string) []*state.Job {
		return slices.Collect(ts.store.Snapshot().RunsOf(namespace, "tick"))
	}

	for range 5 {
		launch()
	}
	for namespace, want := range map[string]int{"default": 5, "shop": 2, "bank": 5} {
		if got := len(runs(namespace)); got != want {
			t.Fatalf("%s has %d runs, want %d", namespace, got, want)
		}
	}

	var conditions condition.Set
	l.report(condition.NewContext(t.Context(), &conditions))
	if got := conditions.List(); len(got) != 1 || got[0].Subject != "shop" {
		t.Errorf("the conditions are %+v", got)
	}

	for _, run := range runs("shop") {
		ts.apply(state.StopJob{Namespace: "shop", JobID: run.ID, Purge: true, Time: ts.now})
	}
	ts.now += int64(recountInterval)
	launch()
	if got := len(runs("shop")); got != 1 {
		t.Errorf("after a purge, shop has %d runs, want 1", got)
	}
}
