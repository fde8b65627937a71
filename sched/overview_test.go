package sched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

// problems are those of an overview in short.
func problems(o *state.Overview) []string {
	out := []string{}
	for _, p := range o.Problems {
		out = append(out, fmt.Sprintf("%s: %s %s", p.Kind, p.Subject.Name, p.What))
	}
	return out
}

func inAll(string) bool { return true }

func wellServers() state.ClusterHealth {
	return state.ClusterHealth{Leader: "s1", Voters: 3, MayFail: 1, Servers: []state.ServerHealth{
		{ID: "1", Name: "s1", Alive: true, Voter: true, Leader: true}, {ID: "2", Name: "s2", Alive: true, Voter: true},
	}}
}

func TestOverview(t *testing.T) {
	w := newWorld(t, Options{})
	see := func(what string, want ...string) *state.Overview {
		t.Helper()
		o := Overview(w.snap(), wellServers(), inAll, w.now)
		if diff := cmp.Diff(append([]string{}, want...), problems(o)); diff != "" {
			t.Errorf("%s:\n%s", what, diff)
		}
		return o
	}
	see("an empty cluster")
	w.node("n1")
	w.node("n2")
	w.register(job("web", func(j *state.Job) { j.TaskGroups[0].Count = 3 }))
	w.settle()
	w.obey()
	o := see("a job that runs")
	if a := o.Allocs; a != (state.AllocCounts{Wanted: 3, Running: 3}) || o.Room.MemoryMB.Used != 900 ||
		o.Room.MayFail != 1 {
		t.Errorf("%+v, %+v", a, o.Room)
	}

	w.register(job("big", func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 5000 }))
	w.settle()
	o = see("a job without a place", "unplaced: big its allocation has no place")
	p := o.Problems[0]
	if !strings.Contains(p.Why, "nearest to a place on n") || len(p.Suggestions) == 0 || p.Since == 0 {
		t.Errorf("it says neither where it nearly fits nor what would help: %+v", p)
	}
	w.must(state.StopJob{Namespace: "default", JobID: "big", Time: w.now})

	w.report(w.latest("web.web[1]"), state.ClientFailed)
	see("a failed allocation", "failing: web 1 of 3 allocations failed")
	w.now += int64(time.Minute)
	w.settle()
	w.obey()
	see("what failed in the past and was replaced")

	w.status("n2", state.NodeStatusDown)
	w.settle()
	w.obey()
	see("a lost node", "node: n2 is down")
}

func TestOverviewOfServers(t *testing.T) {
	w := newWorld(t, Options{})
	c := wellServers()
	c.Leader = ""
	c.Servers[1].Alive = false
	c.Servers[0].Full = "/var/lib/drover"
	got := problems(Overview(w.snap(), c, inAll, w.now))
	want := []string{
		"no-leader: The servers have no leader",
		"server: s1 has a disk that is nearly full",
		"server: s2 is a server and does not answer",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// busyFleet has 5,000 nodes and 100,000 allocations that run, of which nobody measures the health; some have no place.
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
	w.settle()
	return w
}

// BenchmarkOverview reads 5,000 nodes and 100,000 allocations.
func BenchmarkOverview(b *testing.B) {
	w := busyFleet(b)
	for b.Loop() {
		Overview(w.snap(), wellServers(), inAll, w.now)
	}
}
