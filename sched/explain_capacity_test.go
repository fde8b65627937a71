package sched

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// TestRoomMatchesExplain runs a capacity query and then registers an equivalent job. The number of placed allocations
// and the reasons for the rest must match.
func TestRoomMatchesExplain(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, Options{})
		for i := range rapid.IntRange(1, 4).Draw(t, "nodes") {
			w.node(fmt.Sprint("n", i), func(n *state.Node) {
				n.Datacenter = rapid.SampledFrom([]string{"dc1", "dc2"}).Draw(t, "datacenter")
				n.Resources.MemoryMB = 1000 * rapid.IntRange(1, 5).Draw(t, "memory")
				n.Resources.CPU = 1000 * rapid.IntRange(1, 5).Draw(t, "cpu")
			})
		}
		w.register(job("web", func(j *state.Job) { j.TaskGroups[0].Count = rapid.IntRange(0, 5).Draw(t, "there") }))
		w.converge()
		query := state.RoomAsk{
			Count: rapid.IntRange(1, 12).Draw(t, "count"), CPU: 500 * rapid.IntRange(1, 4).Draw(t, "CPU"),
			MemoryMB: 700 * rapid.IntRange(1, 4).Draw(t, "MemoryMB"), DiskMB: 300, Driver: "fake",
			Datacenters: []string{rapid.SampledFrom([]string{"*", "dc1"}).Draw(t, "datacenters")},
		}
		capacity := Room(w.snap(), &query, w.now)

		w.register(job(probeName, func(j *state.Job) {
			g := &j.TaskGroups[0]
			j.Datacenters, g.Count = query.Datacenters, query.Count
			g.Tasks[0].Resources = state.Resources{CPU: query.CPU, MemoryMB: query.MemoryMB}
		}))
		w.converge()
		explained := Explain(w.snap(), "default", probeName, w.now).Groups[0]
		if explained.Placed != min(query.Count, capacity.Fit) {
			t.Fatalf("placed %d of %d, but the query reported capacity for %d", explained.Placed, query.Count,
				capacity.Fit)
		}
		if miss := explained.NearestMiss; miss != nil {
			for i := range miss.Failed { // a query belongs to no namespace, so it names no jobs
				miss.Failed[i], _, _ = strings.Cut(miss.Failed[i], " (job ")
			}
		}
		if diff := cmp.Diff(explained.NearestMiss, capacity.NearestMiss); diff != "" {
			t.Fatal(diff)
		}
		if diff := cmp.Diff(explained.Reasons, capacity.Reasons); diff != "" && explained.Unplaced > 0 {
			t.Fatal(diff)
		}
	})
}

func TestRoom(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1")
	w.node("n2", func(n *state.Node) { n.Resources.MemoryMB = 8192 })
	got := Room(w.snap(), &state.RoomAsk{MemoryMB: 1024, Count: 20, MaxNodes: 1}, w.now)
	if got.Fit != 12 || got.NodesFeasible != 2 || len(got.Nodes) != 1 || got.Nodes[0] != (state.RoomOn{
		NodeID: "n2", NodeName: "n2", Fit: 8, LimitedBy: "memory",
	}) {
		t.Errorf("%+v", got)
	}
	got = Room(w.snap(), &state.RoomAsk{MemoryMB: 9000}, w.now)
	if got.Fit != 0 || got.NearestMiss.NodeName != "n2" ||
		got.Suggestions[0] != (state.Suggestion{Change: "lower memory to 8192 MiB or less", Nodes: 1}) {
		t.Errorf("%+v", got)
	}
}
