package sched

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

// The grace periods that the manual documents.
const (
	startGrace, stopGrace = 30 * time.Second, 30 * time.Second
	criticalGrace         = 10 * time.Second
	deliveryGrace         = 15 * time.Second
)

// healthWorld is a world whose nodes report full task states, for tests of the overview.
type healthWorld struct {
	*world
	t *testing.T
}

// newHealthWorld registers the job web with a health-checked service and count pending allocations.
func newHealthWorld(t *testing.T, count int, change ...func(*state.Job)) healthWorld {
	w := healthWorld{newWorld(t, Options{}), t}
	w.node("n1")
	w.register(checkedJob(count, change...))
	w.converge()
	return w
}

func checkedJob(count int, change ...func(*state.Job)) *state.Job {
	return job("web", append([]func(*state.Job){func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Count = count
		g.Services = []state.Service{checkedAt("/")}
		(&story{}).updateOf(g, "default")
	}}, change...)...)
}

func (w healthWorld) wait(d time.Duration) { w.now += int64(d) }

// task reports the state of the only task of an allocation.
func (w healthWorld) task(a *state.Alloc, health state.Health, t state.TaskState) {
	w.t.Helper()
	status := state.ClientRunning
	if t.State == state.TaskPending {
		status = state.ClientPending
	} else if t.Failed {
		status = state.ClientFailed
	}
	w.seqs++
	w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
		NodeID: a.NodeID, Boot: w.snap().Node(a.NodeID).Boot, Seq: w.seqs, Allocs: []state.AllocReport{
			{ID: a.ID, Status: status, Health: health, Tasks: map[string]state.TaskState{"main": t}},
		},
	}}})
}

// checked returns the state of a running task whose check has the given status.
func checked(status string) state.TaskState {
	return state.TaskState{State: state.TaskRunning, Checks: []state.CheckState{{Name: "up", Status: status}}}
}

// allHealthy reports every desired allocation as healthy.
func (w healthWorld) allHealthy() {
	w.t.Helper()
	for _, a := range slices.Collect(w.snap().Allocs()) {
		if a.IsToRun() {
			w.task(a, state.HealthHealthy, checked(state.CheckPassing))
		}
	}
	w.converge()
}

// expect checks that the overview has exactly the given problems.
func (w healthWorld) expect(when string, want ...string) *state.Overview {
	w.t.Helper()
	o := Overview(w.snap(), healthyServers(), allNamespaces, w.now)
	if diff := cmp.Diff(append([]string{}, want...), problems(o)); diff != "" {
		w.t.Errorf("%s:\n%s", when, diff)
	}
	return o
}

const noEndpoint = "service: web service has no endpoints"

func TestHealthReportsAServiceThatIsDown(t *testing.T) {
	for _, healthCheck := range []string{state.HealthChecks, state.HealthTaskStates} {
		w := newHealthWorld(t, 2, func(j *state.Job) {
			j.Namespace = "shop"
			j.TaskGroups[0].Update.HealthCheck = healthCheck
			j.TaskGroups[0].Services[0].Ingress = &state.Ingress{Hosts: []string{"shop.example.com"}}
		})
		health := state.HealthStarting
		if healthCheck == state.HealthTaskStates {
			health = state.HealthHealthy // the node ignores the check
		}
		w.allHealthy()
		w.wait(time.Minute)
		w.expect("healthy")
		w.task(w.latest("web.web[0]"), health, checked(state.CheckCritical))
		w.expect("one check is critical", "failing: web 1 of 2 allocations is not ready")
		w.task(w.latest("web.web[1]"), health, checked(state.CheckCritical))
		o := w.expect("both checks are critical", "failing: web 2 of 2 allocations are not ready", noEndpoint)
		if o.Allocs.Running != 0 || !strings.Contains(o.Problems[1].Why, "shop.example.com") {
			t.Errorf("the count is wrong, or the route is not named: %+v", o)
		}
		w.allHealthy()
		w.expect("recovered")
	}
}

func TestHealthHasAStartUpGracePeriod(t *testing.T) {
	for _, jobType := range []string{state.JobTypeService, state.JobTypeSystem} {
		w := newHealthWorld(t, 1, func(j *state.Job) { j.Type = jobType })
		w.wait(startGrace - time.Second)
		w.expect(jobType + " is starting")
		w.wait(time.Second)
		w.expect(jobType+" does not start", "failing: web its allocation is not ready", noEndpoint)
		w.allHealthy()
		w.expect(jobType + " has started")
	}
	w := newHealthWorld(t, 1)
	w.task(w.latest("web.web[0]"), state.HealthStarting, checked(state.CheckCritical))
	w.expect("the first probe fails")
	w.wait(criticalGrace)
	w.expect("the check stays critical", "failing: web its allocation is not ready", noEndpoint)
}

func TestHealthCountsEachGroup(t *testing.T) {
	w := newHealthWorld(t, 1)
	w.allHealthy()
	w.register(checkedJob(1, func(j *state.Job) {
		j.TaskGroups[0].Update.Canary = 1
		j.TaskGroups[0].Tasks[0].Config["image"] = "v2"
	}))
	w.converge()
	old := w.allocsNamed("web.web[0]")[0]
	w.allHealthy()
	w.wait(time.Minute)
	w.task(old, state.HealthStarting, checked(state.CheckCritical))
	w.expect("a healthy canary does not count as available", "failing: web its allocation is not ready",
		"promote: web version 1 is waiting for promotion")
}

func TestHealthDuringADeployment(t *testing.T) {
	w := newHealthWorld(t, 2)
	w.allHealthy()
	w.register(checkedJob(2, func(j *state.Job) { j.TaskGroups[0].Tasks[0].Config["image"] = "v2" }))
	w.converge()
	w.task(w.latest("web.web[0]"), state.HealthStarting, checked(state.CheckCritical))
	w.wait(45 * time.Second)
	if o := w.expect("the old allocation is ready while the new one starts"); o.Allocs.Running != 2 {
		t.Errorf("%+v", o.Allocs)
	}
	(&story{w: w.world}).steer(state.RolloutPause, "web")
	w.expect("paused", "rollout: web deployment of version 1 is paused")
}

func TestHealthAfterALateStart(t *testing.T) {
	w := newHealthWorld(t, 1)
	w.wait(2 * time.Minute)
	w.converge()
	w.expect("the deadline has passed", "failing: web its allocation is not ready", noEndpoint,
		"rollout: web deployment of version 0 failed")
	w.allHealthy()
	w.expect("healthy after all")
}

func TestHealthAfterLosingANode(t *testing.T) {
	w := newHealthWorld(t, 1)
	w.allHealthy()
	w.node("n2")
	w.status("n1", state.NodeStatusDown)
	const down = "node: n1 node is down"
	w.expect("lost", down, "failing: web its allocation is not ready", noEndpoint)
	w.converge()
	w.expect("the replacement has no grace period", down, "failing: web its allocation is not ready", noEndpoint)
	w.allHealthy()
	w.expect("replaced", down)
}

func TestHealthReportsACrashLoopSteadily(t *testing.T) {
	const crashing = "failing: web 1 of 2 allocations keeps crashing"
	w := newHealthWorld(t, 2)
	w.allHealthy()
	a := w.latest("web.web[0]")
	task := checked(state.CheckPassing)
	event := func(kind string) {
		task.Events = append(task.Events, state.TaskEvent{Type: kind, Time: w.now})
	}
	event(state.TaskEventStarted)
	for round := range 4 {
		w.wait(20 * time.Second)
		if round > 1 {
			w.expect("healthy, just before the next crash", crashing)
		}
		event(state.TaskEventTerminated)
		event(state.TaskEventRestarting)
		task.State, task.Restarts = state.TaskPending, round+1
		task.Crash = &state.CrashTail{Time: w.now, Reason: "exit code 3"}
		w.task(a, state.HealthStarting, task)
		if round == 0 {
			w.expect("one crash", "failing: web 1 of 2 allocations is not ready")
		} else {
			w.expect("waiting for the restart", crashing)
		}
		w.wait(time.Second)
		event(state.TaskEventStarted)
		task.State = state.TaskRunning
		w.task(a, state.HealthHealthy, task)
	}
	w.wait(35 * time.Second)
	w.expect("the task has stopped crashing")
}

func TestHealthDuringAVoluntaryRestart(t *testing.T) {
	for count, want := range map[int][]string{1: {noEndpoint}, 2: nil} {
		w := newHealthWorld(t, count)
		w.allHealthy()
		w.wait(time.Hour)
		task := checked(state.CheckCritical)
		task.Restarts = 1
		for _, kind := range []string{state.TaskEventStarted, state.TaskEventRestartSignaled, state.TaskEventTerminated,
			state.TaskEventRestarting, state.TaskEventStarted} {
			task.Events = append(task.Events, state.TaskEvent{Type: kind, Time: w.now})
		}
		w.task(w.latest("web.web[0]"), state.HealthStarting, task)
		w.expect("restarted", want...)
		w.wait(criticalGrace)
		if o := Overview(w.snap(), healthyServers(), allNamespaces, w.now); !strings.HasSuffix(problems(o)[0],
			"is not ready") {
			t.Errorf("the allocation is not reported as unready: %v", problems(o))
		}
	}
}

func TestHealthReportsAnAllocationThatCannotStop(t *testing.T) {
	w := newHealthWorld(t, 1, func(j *state.Job) { j.TaskGroups[0].ShutdownDelay = time.Minute })
	w.allHealthy()
	w.wait(time.Hour)
	w.must(state.StopJob{Namespace: "default", JobID: "web", Purge: true, Time: w.now})
	w.converge()
	w.wait(time.Minute + stopGrace)
	w.expect("within its shutdown_delay and kill_timeout")
	w.wait(5 * time.Second)
	w.expect("overdue", "stop: web 1 allocation cannot stop")
	w.syncNodes()
	w.expect("stopped")
}

func TestHealthReportsAnUnhealthyDriver(t *testing.T) {
	w := healthWorld{newWorld(t, Options{}), t}
	w.node("n1", func(n *state.Node) { n.Drivers["containerd"] = state.DriverInfo{} })
	w.expect("a driver that is not installed")
	w.node("n1", func(n *state.Node) { n.Drivers["containerd"] = state.DriverInfo{Detected: true} })
	w.expect("a driver that does not work", "driver: n1 unhealthy driver: containerd")
}

func TestHealthReportsAGroupThatWaitsForAnother(t *testing.T) {
	w := newHealthWorld(t, 1, func(j *state.Job) {
		j.TaskGroups[0].DependsOn = []state.Dependency{dependency("db healthy")}
	})
	w.expect("just registered")
	w.wait(startGrace)
	o := w.expect("still waiting", "failing: web its allocation is not ready", noEndpoint)
	if !strings.Contains(o.Problems[0].Why, "db") {
		t.Errorf("the dependency is not named: %+v", o.Problems[0])
	}
}

func TestHealthReportsAVariableThatIsNotDelivered(t *testing.T) {
	w := newHealthWorld(t, 3, func(j *state.Job) {
		j.TaskGroups[0].Tasks[0].Templates = []state.Template{{EmbeddedTmpl: `{{ with nomadVar "app/db" }}{{ end }}`,
			DestPath: "secrets/db", ChangeMode: state.ChangeRestart, Perms: "0644"}}
	})
	w.must(state.TurnDataKey{ID: "k", Key: bytes.Repeat([]byte{1}, 32)})
	put := func(version uint64) {
		w.must(state.PutVariable{Time: w.now, Variable: &state.Variable{
			Namespace: "default", Path: "app/db", Version: version, DataKey: "k", Sealed: []byte("x"),
		}})
	}
	apply := func(names ...string) {
		task := checked(state.CheckPassing)
		task.Variables = []state.VariableDependency{
			{Path: "app/db", Index: w.snap().Variable("default", "app/db").ModifyIndex, Count: 1},
		}
		for _, name := range names {
			w.task(w.latest(name), state.HealthHealthy, task)
		}
	}
	put(1)
	apply("web.web[0]", "web.web[1]", "web.web[2]")
	w.converge()
	w.wait(time.Hour)
	put(2)
	w.wait(deliveryGrace - time.Second)
	w.expect("just written")
	apply("web.web[0]")
	w.wait(deliveryGrace - time.Second)
	w.expect("making progress")
	w.wait(time.Second)
	w.expect("stuck", "variable: web 2 allocations have an old value of app/db")
	apply("web.web[1]", "web.web[2]")
	w.expect("delivered")
}
