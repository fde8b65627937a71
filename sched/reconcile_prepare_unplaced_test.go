package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// oversizedSuccessor renames the job "web" or its group, with more memory than any node has. It returns the job's ID.
func (w preparingWorld) oversizedSuccessor(renames string) string {
	next := w.renamed("web", "web")
	next.TaskGroups = slices.Clone(next.TaskGroups)
	g := &next.TaskGroups[0]
	g.Tasks = slices.Clone(g.Tasks)
	g.Tasks[0].Resources.MemoryMB = 100_000

	if renames == "group" {
		g.Name = "two"
		w.prune("", next)
	} else {
		next.ID, next.Name = "two", "two"
		w.prune("web", next)
	}
	return next.ID
}

func TestSuccessorThatDoesNotFit(t *testing.T) {
	edits := updatesThatStopFirst()
	edits["no image"] = func(_ *state.Job, g *state.TaskGroup) { delete(g.Tasks[0].Config, "image") }
	edits["volume"] = func(_ *state.Job, g *state.TaskGroup) {
		g.Volumes = map[string]state.VolumeRequest{"data": {Name: "data", Type: "host", Source: "data"}}
		g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "data", Destination: "/data"}}
	}

	for _, renames := range []string{"job", "group"} {
		for _, name := range []string{"no image", "volume", "singleton", "ordered", "static port", "system"} {
			t.Run(renames+"/"+name, func(t *testing.T) { testOversizedSuccessor(t, renames, edits[name]) })
		}
	}
}

func testOversizedSuccessor(t *testing.T, renames string, edit groupEdit) {
	w := newPreparingWorld(t, func(j *state.Job, g *state.TaskGroup) {
		edit(j, g)
		if renames == "group" && !g.Ordered {
			g.Update.MaxParallel = 0 // no deployment retains it
		}
	})
	setMemory := func(mb int) {
		for _, name := range []string{"n1", "n2", "n3"} {
			w.node(name, func(n *state.Node) {
				n.Attributes[state.AttrPrepares], n.Resources.MemoryMB = "true", mb
				n.HostVolumes = map[string]state.HostVolume{"data": {Path: "/data"}}
			})
		}
		w.settle()
	}
	setMemory(4096)

	before := w.toRun()
	id := w.oversizedSuccessor(renames)
	w.respondTo(id, state.PreparationStatus{Ready: true})
	w.wantToRun(before)
	w.wantSummary(id, "cannot be placed")
	e := Explain(w.snap(), "default", id, w.now).Groups[0]
	if miss := e.NearestMiss; miss == nil || len(miss.Failed) != 1 || !strings.Contains(miss.Failed[0], "memory") {
		t.Errorf("got %+v, want unplaced only for lack of memory", e)
	}

	w.reportHealth(w.snap().Alloc(before[0]), state.ClientPending, state.HealthStarting) // its task restarts
	w.converge()
	w.wantToRun(before)

	setMemory(400_000)
	for range before {
		w.respondTo(id, state.PreparationStatus{Ready: true})
	}
	if after := w.toRun(); len(after) != len(before) || slices.Contains(after, before[0]) {
		t.Errorf("%q should run, want the successors of %q", after, before)
	}
}

func TestHealthKnowsThatAPrunedJobServesTheRoute(t *testing.T) {
	route := func(service string, hosts ...string) func(*state.Job) {
		return func(j *state.Job) {
			s := &j.TaskGroups[0].Services[0]
			s.Name, s.Ingress = service, &state.Ingress{Hosts: hosts}
		}
	}
	for host, fails := range map[string]bool{"old.test": false, "new.test": true} {
		w := newHealthWorld(t, 1, route("web", "old.test"))
		w.allHealthy()
		old := w.latest("web.web[0]")
		w.node(old.NodeID, func(n *state.Node) { n.Attributes[state.AttrPrepares] = "true" })

		next := checkedJob(1, route("two", host))
		next.ID, next.Name, next.Datacenters = "two", "two", []string{"nowhere"}
		index := w.snap().Job("default", "web").JobModifyIndex
		w.must(state.ApplyJobs{
			Jobs: []state.AppliedJob{{Job: next}}, Time: w.now,
			Stops: []state.JobAt{{Namespace: "default", ID: "web", JobModifyIndex: index}},
		})
		wantFailing := func(want bool) {
			t.Helper()
			w.converge()
			got := fmt.Sprint(Overview(w.snap(), healthyServers(), allNamespaces, w.now+int64(time.Hour)).Problems)
			if strings.Contains(got, "Requests are failing") != want {
				t.Errorf("%s: got %s, want failing requests: %t", host, got, want)
			}
		}
		wantFailing(fails)

		w.report(old, state.ClientFailed)
		wantFailing(true)
	}
}

func TestRemovedGroupDoesNotWaitForItsUnplacedSibling(t *testing.T) {
	w := newPreparingWorld(t, func(j *state.Job, g *state.TaskGroup) {
		g.Update.MaxParallel = 0
		huge := job("huge").TaskGroups[0]
		huge.Tasks[0].Resources.MemoryMB = 100_000
		j.TaskGroups = append(j.TaskGroups, huge)
	})
	next := w.renamed("web", "web")
	next.TaskGroups = slices.Clone(next.TaskGroups[1:])
	w.prune("", next)
	w.wantToRun(nil)
}

func TestSuccessorThatMustPreempt(t *testing.T) {
	w := newPreparingWorld(t, func(j *state.Job, g *state.TaskGroup) {
		j.Type, g.Tasks[0].Resources.MemoryMB = state.JobTypeSystem, 1500
	})
	w.register(job("low", func(j *state.Job) {
		j.Priority, j.TaskGroups[0].Count, j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 10, 3, 2000
	}))
	w.settle()

	before := w.toRun()
	w.prune("web", job("two", func(j *state.Job) {
		task := &j.TaskGroups[0].Tasks[0]
		j.Type, task.Name, task.Resources.MemoryMB = state.JobTypeSystem, w.web().TaskGroups[0].Tasks[0].Name, 3000
	}))
	w.wantToRun(before)
	w.wantPlacedAsPrepared(w.respondTo("two", state.PreparationStatus{Ready: true}))
}

func TestSingletonOutlastsAnUpdateThatFitsNowhere(t *testing.T) {
	for _, staysSingleton := range []bool{true, false} {
		w := newPreparingWorld(t, func(_ *state.Job, g *state.TaskGroup) {
			g.Singleton, g.Update.MaxParallel = true, 0
		})
		before := w.toRun()

		next := w.renamed("web", "web")
		next.TaskGroups = slices.Clone(next.TaskGroups)
		g := &next.TaskGroups[0]
		g.Tasks = slices.Clone(g.Tasks)
		g.Singleton, g.Tasks[0].Resources.MemoryMB = staysSingleton, 100_000
		w.prune("", next)

		w.respondTo("web", state.PreparationStatus{Ready: true})
		w.wantToRun(before)
		w.wantSummary("web", "cannot be placed")
	}
}
