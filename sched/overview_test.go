package sched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

// problems returns a one-line summary of each problem in an overview.
func problems(o *state.Overview) []string {
	out := []string{}
	for _, p := range o.Problems {
		out = append(out, fmt.Sprintf("%s: %s %s", p.Kind, p.Subject.Name, p.What))
	}
	return out
}

func allNamespaces(string) bool { return true }

func healthyServers() state.ClusterHealth {
	return state.ClusterHealth{Leader: "s1", Voters: 3, MayFail: 1, Servers: []state.ServerHealth{
		{ID: "1", Name: "s1", Alive: true, Voter: true, Leader: true}, {ID: "2", Name: "s2", Alive: true, Voter: true},
	}}
}

func TestOverview(t *testing.T) {
	w := newWorld(t, Options{})
	expect := func(step string, want ...string) *state.Overview {
		t.Helper()
		o := Overview(w.snap(), healthyServers(), allNamespaces, w.now)
		if diff := cmp.Diff(append([]string{}, want...), problems(o)); diff != "" {
			t.Errorf("%s:\n%s", step, diff)
		}
		return o
	}
	expect("an empty cluster")
	w.node("n1")
	w.node("n2")
	w.register(job("web", func(j *state.Job) { j.TaskGroups[0].Count = 3 }))
	w.converge()
	w.syncNodes()
	o := expect("a running job")
	if a := o.Allocs; a != (state.AllocCounts{Wanted: 3, Running: 3}) || o.Room.MemoryMB.Used != 900 ||
		o.Room.MayFail != 1 {
		t.Errorf("%+v, %+v", a, o.Room)
	}

	w.register(job("big", func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 5000 }))
	w.converge()
	o = expect("a job that cannot be placed", "unplaced: big its allocation cannot be placed")
	p := o.Problems[0]
	if !strings.Contains(p.Why, "Closest fit for group big: n") || len(p.Suggestions) == 0 || p.Since == 0 {
		t.Errorf("the closest fit, suggestions or time are missing: %+v", p)
	}
	w.must(state.StopJob{Namespace: "default", JobID: "big", Time: w.now})

	w.report(w.latest("web.web[1]"), state.ClientFailed)
	expect("a failed allocation", "failing: web 1 of 3 allocations failed")
	w.now += int64(time.Minute)
	w.converge()
	w.syncNodes()
	expect("the failed allocation was replaced")

	w.status("n2", state.NodeStatusDown)
	w.converge()
	w.syncNodes()
	expect("a lost node", "node: n2 node is down")
}

func TestOverviewOfServers(t *testing.T) {
	w := newWorld(t, Options{})
	c := healthyServers()
	c.Leader = ""
	c.Servers[1].Alive = false
	c.Servers[0].Full = "/var/lib/drover"
	got := problems(Overview(w.snap(), c, allNamespaces, w.now))
	want := []string{
		"no-leader: Cluster no leader is elected",
		"server: s1 server's disk is nearly full",
		"server: s2 server is unreachable",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// busyFleet returns a world with 5,000 nodes, 100,000 allocations without health tracking, and some blocked jobs.
func busyFleet(b testing.TB) *world {
	w := fleetWorld(b, 5000)
	for i := range 110 {
		w.register(job(fmt.Sprint("job", i), func(j *state.Job) {
			j.TaskGroups[0].Count = 1000
			j.TaskGroups[0].Tasks[0].Resources = state.Resources{CPU: 10, MemoryMB: 10}
			if i >= 100 {
				j.TaskGroups[0].Count = 3
				j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 100_000
			}
		}))
	}
	w.converge()
	return w
}

// BenchmarkOverview reads 5,000 nodes and 100,000 allocations.
func BenchmarkOverview(b *testing.B) {
	w := busyFleet(b)
	for b.Loop() {
		Overview(w.snap(), healthyServers(), allNamespaces, w.now)
	}
}

func TestOverviewWantsNoAllocationOnARemovedNode(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1")
	w.node("n2")
	w.register(job("logs", func(j *state.Job) {
		j.Type, j.TaskGroups[0].Count = state.JobTypeSystem, 1
		j.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{}
	}))
	w.converge()
	w.syncNodes()

	w.must(state.RemoveNode{NodeID: "n2", Name: "n2", Time: w.now})
	w.converge()
	if got := w.overview().Allocs; got != (state.AllocCounts{Wanted: 1, Running: 1}) {
		t.Errorf("got %+v, want 1 of 1", got)
	}
}
