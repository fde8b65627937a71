package sched

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestPlanDrain(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1")
	for id, change := range map[string]func(*state.Job){
		"agent": func(j *state.Job) { j.Type = state.JobTypeSystem },
		"big":   func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 2000 },
		"sum":   func(j *state.Job) { j.Type = state.JobTypeBatch },
		"web":   func(j *state.Job) { j.TaskGroups[0].Count = 3 },
	} {
		w.register(job(id, change))
	}
	w.converge()
	w.syncNodes()
	w.node("n2", func(n *state.Node) { n.Resources.MemoryMB = 1000 })

	plan := func(drain state.Drain) (out []string) {
		for _, s := range DefaultOptions().PlanDrain(w.snap(), "n1", drain, w.now).Allocs {
			out = append(out, s.Name+" "+s.Does+" "+s.ToName+s.Why)
		}
		return out
	}
	noRoom := "Closest fit: n2. Memory: needs 2000 MiB, 1000 MiB of 1000 MiB free."
	if diff := cmp.Diff([]string{
		"big.big[0] no room " + noRoom,
		"agent.agent[0] stops ", "sum.sum[0] ends ",
		"web.web[0] moves n2", "web.web[1] moves n2", "web.web[2] moves n2",
	}, plan(state.Drain{})); diff != "" {
		t.Error(diff)
	}
	if got := plan(state.Drain{IgnoreSystemJobs: true}); got[1] != "agent.agent[0] stays " {
		t.Errorf("%q", got[1])
	}
	if w.snap().Node("n1").Drain != nil {
		t.Error("PlanDrain started a drain")
	}
	if DefaultOptions().PlanDrain(w.snap(), "n9", state.Drain{}, w.now) != nil {
		t.Error("got a plan for a node that does not exist")
	}
}

func TestDrainNamesOnlyAHostVolumeWithData(t *testing.T) {
	isLeft := func(c *st.Cluster) bool {
		plan := DefaultOptions().PlanDrain(c.Snapshot(), "a", state.Drain{}, c.Now)
		return len(plan.Left) == 1 && plan.Left[0].Name == "data"
	}
	hostVolume := func(c *st.Cluster) {
		c.Delete(c.Volume)
		c.Delete(c.Alloc)
		c.Node("a").HostVolumes = map[string]state.HostVolume{"data": {Path: "/srv"}}
	}

	st.Check(t, st.All(st.NoSingleton, hostVolume), isLeft, st.Cases[bool]{
		true: {"written": nil, "by a stopped job": func(c *st.Cluster) { c.Job.Stop = true }},
		false: {
			"unused":     func(c *st.Cluster) { c.Delete(c.Job) },
			"only read":  st.ReadOnly,
			"system job": func(c *st.Cluster) { c.Job.Type = state.JobTypeSystem },
		},
	})
}

func TestPublishedPortMovesOnlyByADrainThatNamesIt(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1")
	for id, port := range map[string]int{"compose": 8080, "plain": 8081} {
		w.register(job(id, func(j *state.Job) {
			g := &j.TaskGroups[0]
			g.Tasks[0].Config = map[string]any{"docker_defaults": id == "compose"}
			g.Networks = []state.Network{{Mode: "host", ReservedPorts: []state.Port{{Label: "http", Value: port}}}}
		}))
	}
	w.converge()
	w.syncNodes()
	w.node("n2")

	address := w.snap().Node("n1").HostIP + ":8080"
	want := []state.DrainMove{{
		Namespace: "default", JobID: "compose", TaskGroup: "compose", Addresses: []string{address}, HostNetwork: true,
	}}
	if diff := cmp.Diff(want, DefaultOptions().PlanDrain(w.snap(), "n1", state.Drain{}, w.now).Moves); diff != "" {
		t.Error(diff)
	}

	isCompose := func(j *state.Job) bool { return j.ID == "compose" }
	skipped := DefaultOptions().PlanRebalance(w.snap(), isCompose, w.now).Skipped
	if len(skipped) != 1 || skipped[0].Reason != "its published ports would get another address" {
		t.Errorf("a rebalancing skips %+v", skipped)
	}
}
