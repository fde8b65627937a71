package restart

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func group(edit func(*state.TaskGroup)) st.Change {
	return func(c *st.Cluster) { edit(&c.Job.TaskGroups[0]) }
}

func task(t state.TaskState) st.Change {
	return func(c *st.Cluster) { c.Alloc.TaskStates = state.MakeTaskStates(map[string]state.TaskState{"main": t}) }
}

func failed(c *st.Cluster) { c.Alloc.ClientStatus = state.ClientFailed }

func stopped(c *st.Cluster) { c.Job.Stop = true }

func composed(imageVolumes string) st.Change {
	return st.All(task(state.TaskState{State: state.TaskRunning, ImageVolumes: imageVolumes}),
		group(func(g *state.TaskGroup) { g.Count, g.Tasks[0].Config = 2, map[string]any{"docker_defaults": true} }))
}

func TestWhichAllocationsAreReplaced(t *testing.T) {
	routed := group(func(g *state.TaskGroup) {
		g.Update.MaxParallel, g.Services = 1, []state.Service{{Name: "web", Ingress: &state.Ingress{}}}
	})
	result := func(c *st.Cluster) string {
		steps := Steps(c.Snapshot(), c.Job, &api.JobRestartRequest{})
		if len(steps) == 0 {
			return "left out"
		}
		return map[bool]string{true: "replaced", false: "in place"}[steps[0].Replace]
	}

	st.Check(t, st.All(st.Stateless, routed), result, st.Cases[string]{
		"replaced": {"only replica": nil, "Compose": composed(state.ImageVolumesNone), "failed": failed},
		"in place": {
			"no route":       group(func(g *state.TaskGroup) { g.Services = nil }),
			"two replicas":   group(func(g *state.TaskGroup) { g.Count = 2 }),
			"data":           group(func(g *state.TaskGroup) { g.EphemeralDisk.Sticky = true }),
			"stops first":    group(func(g *state.TaskGroup) { g.Update.MaxSurge = new(0) }),
			"image's VOLUME": composed(state.ImageVolumesKept),
			"unknown image":  composed(""),
			"fixed port": group(func(g *state.TaskGroup) {
				g.Networks = []state.Network{{ReservedPorts: []state.Port{{Label: "http"}}}}
			}),
		},
		"left out": {"stopping": st.Stopping, "complete": st.Exited},
	})
}

func TestDependenciesRestartFirstAndAlone(t *testing.T) {
	c := st.New(t, st.Stateless, func(c *st.Cluster) {
		app := c.Job.TaskGroups[0]
		app.Name, app.DependsOn = "app", []state.Dependency{{Group: "main"}}
		c.Job.TaskGroups = append(c.Job.TaskGroups, app)
		c.AddAlloc(c.Job, "b").TaskGroup = "app"
	})
	r := &state.Restart{Status: state.RestartRunning, BatchSize: 2}
	r.Steps = Steps(c.Snapshot(), c.Job, &api.JobRestartRequest{})

	cmd := Scheduler{}.Advance(c.Snapshot(), r, nil, c.Now)
	if len(r.Steps) != 2 || len(cmd.Steps) != 1 || cmd.Steps[0].TaskGroup != "main" {
		t.Errorf("the first batch of %+v is %+v", r.Steps, cmd.Steps)
	}
}

// describe returns the status of a restart and of its first step after the next change. That step is active.
func describe(c *st.Cluster, r state.Restart, answers Answers) string {
	step := newStep(c.Alloc)
	step.Status, step.StartedAt = state.StepActive, map[string]int64{"main": 1}
	step.Replace = r.Rebalance
	r.Steps = slices.Insert(r.Steps, 0, step)
	r.Status, r.Since, r.Timeout = state.RestartRunning, c.Job.SubmitTime, time.Minute

	cmd := Scheduler{}.Advance(c.Snapshot(), &r, answers, c.Now)
	return strings.TrimSpace(fmt.Sprintf("%s, %s %s", cmd.Status, cmd.Steps[0].Status, cmd.Steps[0].Reason))
}

var restarted = task(state.TaskState{State: state.TaskRunning, StartedAt: 2})

func TestProgressInPlace(t *testing.T) {
	const unaccepted = "node a has not accepted the restart yet"
	slowStop := group(func(g *state.TaskGroup) { g.Tasks[0].KillTimeout = time.Second })

	st.Check(t, st.Stateless, func(c *st.Cluster) string { return describe(c, state.Restart{}, nil) }, st.Cases[string]{
		"complete, done": {"restarted": restarted},
		"running, active " + unaccepted: {
			"not asked": nil, "allowed to stop slowly": st.All(slowStop, st.Elapsed(time.Minute)),
		},
		`running, active task "main" has not restarted yet`: {
			"under way": task(state.TaskState{State: state.TaskRunning, StartedAt: 1, Restarting: true}),
		},
		"running, active no replacement allocation has been placed yet": {"drained": st.Stopping, "lost": st.Down("a")},
		"failed, failed not ready after 1m0s: " + unaccepted:            {"late": st.Elapsed(time.Minute)},
		"failed, failed the allocation is failed: no reason reported":   {"failed": failed},
		"failed, failed " + jobStopped:                                  {"stopped": stopped},
	})
}

func TestProgressOfAMove(t *testing.T) {
	replaced := func(edit func(*state.Alloc)) st.Change {
		return func(c *st.Cluster) { edit(c.AddAlloc(c.Job, "b")) }
	}
	ready, gone := replaced(func(*state.Alloc) {}), st.All(st.Stopping, st.Exited)
	result := func(c *st.Cluster) string { return describe(c, state.Restart{Rebalance: true}, nil) }

	st.Check(t, st.Stateless, result, st.Cases[string]{
		"complete, done":    {"moved": st.All(ready, gone)},
		"complete, skipped": {"scaled down": group(func(g *state.TaskGroup) { g.Count = 0 })},
		"running, active the old allocation has not stopped yet": {"both run": ready},
		"running, active no replacement allocation has been placed yet": {
			"canary": replaced(func(a *state.Alloc) { a.Canary = true }),
		},
		"running, active the replacement allocation is not ready: it is not healthy yet": {
			"unproven": st.All(gone, replaced(func(a *state.Alloc) { a.Health = state.HealthStarting })),
		},
		"failed, failed the replacement failed:": {
			"failed": replaced(func(a *state.Alloc) { a.ClientStatus = state.ClientFailed }),
		},
	})
}

func TestWhatFollowsABatch(t *testing.T) {
	for want, c := range map[string]struct {
		r       state.Restart
		refusal string
	}{
		"running, done":            {},
		"paused, done":             {r: state.Restart{PauseBetween: true}},
		"failed, failed no image":  {refusal: "no image"},
		"running, failed no image": {state.Restart{ContinueOnError: true}, "no image"},
	} {
		cluster := st.New(t, st.Stateless, restarted)
		c.r.Steps = []state.RestartStep{{Status: state.StepPending}}
		if got := describe(cluster, c.r, Answers{cluster.Alloc.ID: c.refusal}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestCancellationOvertakesTheLeader(t *testing.T) {
	c := st.New(t, st.Stateless)
	snap := c.Snapshot()
	apply := func(cmd state.Command) { snap, _ = snap.With(snap.Index()+1, st.Term, cmd) }
	steps := Steps(snap, c.Job, &api.JobRestartRequest{Reschedule: true})
	apply(state.BeginRestart{Restart: state.Restart{ID: "r", BatchSize: 1, Timeout: time.Minute, Steps: steps}})

	begin := Scheduler{}.Advance(snap, snap.Restart("r"), nil, c.Now)
	apply(state.SteerRestart{ID: "r"})
	apply(*begin)
	if r := snap.Restart("r"); r.Status != state.RestartCancelled || snap.Alloc(c.Alloc.ID).Migrate {
		t.Errorf("the cancelled restart has begun: %+v", r)
	}

	for elapsed, want := range map[time.Duration]bool{keepFor - 1: false, keepFor: true} {
		cmd := Scheduler{}.Advance(snap, snap.Restart("r"), nil, c.Now+int64(elapsed))
		if deleted := cmd != nil && cmd.Delete; deleted != want {
			t.Errorf("after %s, it is deleted: %t", elapsed, deleted)
		}
	}
}
