package netleader

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/drover-io/drover/state"
)

// toggleEndpoint gives a job in the namespace shop a running allocation, or fails the one that it has.
func (r *routingFixture) toggleEndpoint(job string) {
	r.t.Helper()
	const node = "11111111-1111-1111-1111-111111111111"
	if r.store.Snapshot().Node(node) == nil {
		r.apply(state.RegisterNode{Node: &state.Node{ID: node, Name: "n", Datacenter: "dc1", NodePool: "default",
			HostIP: "127.0.0.1", Level: state.MaxLevel, Boot: 1, BootID: "kernel",
			Drivers:   map[string]state.DriverInfo{"exec": {Detected: true, Healthy: true}},
			Resources: state.NodeResources{CPU: 4000, MemoryMB: 4096, DiskMB: 10000}}})
	}
	snap := r.store.Snapshot()
	key, seed := state.ServiceKey{Namespace: "shop", Name: job}, [16]byte{byte(snap.Index()), byte(snap.Index() >> 8)}
	report := state.AllocReport{ID: state.AllocID(seed, 0), Status: state.ClientRunning,
		Tasks: map[string]state.TaskState{"t": {State: state.TaskRunning}}}
	before := r.node.Service(key).Endpoints
	if len(before) > 0 {
		report = state.AllocReport{ID: before[0].AllocID, Status: state.ClientFailed}
	} else {
		r.apply(state.ApplyPlan{Term: 1, Seed: seed,
			Nodes: []state.NodeRef{{ID: node, Generation: snap.Node(node).Generation}},
			Records: []state.PlanRecord{{Namespace: "shop", JobID: job, TaskGroup: "g", Index: []int{0}, Node: []int{0},
				JobModifyIndex: snap.Job("shop", job).JobModifyIndex}}})
	}
	r.apply(state.Report{Nodes: []state.NodeReport{{NodeID: node, Boot: 1, Seq: snap.Index(),
		Allocs: []state.AllocReport{report}}}})
	if len(r.node.Service(key).Endpoints) == len(before) {
		r.t.Fatalf("the endpoints of %s have not changed", job)
	}
}

func TestEndpointChangesKeepRoutesToOtherServices(t *testing.T) {
	r := newRoutingFixture(t)
	jobs := []string{"back", "front", "middle", "other", "second"}
	r.run("shop", "back", "rule=Host(`back.example.com`)")
	r.run("shop", "front", "rule=Host(`front.example.com`)", "service=middle@nomad")
	r.run("shop", "middle", "rule=Host(`middle.example.com`)", "service=back@nomad")
	r.run("shop", "other", "rule=Host(`other.example.com`)", "service=missing@nomad")
	r.run("shop", "second", "rule=Host(`second.example.com`)", "service=back@nomad")
	for _, job := range append(jobs, jobs...) {
		r.toggleEndpoint(job)
		fresh := New()
		fresh.Update(r.store.Snapshot())
		if !reflect.DeepEqual(r.server.table.Services, fresh.table.Services) {
			t.Fatalf("after a change of %s:\n got %+v\nwant %+v", job, r.server.table.Services, fresh.table.Services)
		}
	}
}

// An endpoint change must not parse the tags of other services or hash their middlewares again.
func TestEndpointChangeAllocatesNothingPerRoute(t *testing.T) {
	allocs := func(routes int) float64 {
		r := newRoutingFixture(t)
		r.run("shop", "back")
		r.run("shop", "web", "rule=Host(`web.example.com`)")
		for i := range routes {
			r.run("shop", fmt.Sprint("front", i), fmt.Sprintf("rule=Host(`%d.example.com`)", i), "service=back@nomad")
		}
		r.toggleEndpoint("web")
		before := r.store.Snapshot()
		r.toggleEndpoint("web")
		var tables [2]*Table // AllocsPerRun makes one call that it does not count
		for i := range tables {
			tables[i] = New()
			tables[i].Update(before)
		}
		next := tables[:]
		return testing.AllocsPerRun(1, func() {
			if !next[0].Update(r.store.Snapshot()) {
				t.Error("the table has not changed")
			}
			next = next[1:]
		})
	}
	if few, many := allocs(10), allocs(100); many > few+45 {
		t.Errorf("a change takes %v allocations with 10 routes, and %v with 100", few, many)
	}
}

// TestProvidersFollowJobs compares the updated index with a new one while jobs share and leave services.
func TestProvidersFollowJobs(t *testing.T) {
	r := newRoutingFixture(t)
	for _, name := range []string{"b", "a", "d", "c"} {
		r.run("default", name)
	}
	sharer := *r.store.Snapshot().Job("default", "b")
	sharer.ID = "sharer"
	r.apply(state.RegisterJob{Job: &sharer})

	var p providerIndex
	p.update(r.store.Snapshot())
	for _, job := range []string{"b", "d", "a", "sharer", "c"} {
		want := fmt.Sprint(p.byJob[state.JobKey{Namespace: "default", ID: job}])
		r.apply(state.StopJob{Namespace: "default", JobID: job, Purge: true})
		if got := fmt.Sprint(p.update(r.store.Snapshot())); got != want {
			t.Errorf("purging %s changed %s, want %s", job, got, want)
		}

		var fresh providerIndex
		fresh.update(r.store.Snapshot())
		if got := r.server.providers.byJob; !reflect.DeepEqual(got, fresh.byJob) {
			t.Errorf("after purging %s, the providers are %v, want %v", job, got, fresh.byJob)
		}
	}
	if len(r.node.Services) > 0 {
		t.Errorf("a node still has the services %v", r.node.Services)
	}
}
