package runtime_test

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// measured is a service whose health is measured.
func measured(tasks ...state.Task) runtime.Assigned {
	as := service(tasks...)
	g := &as.Job.TaskGroups[1]
	g.Update = state.UpdateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks, MinHealthyTime: 10 * time.Second,
		HealthyDeadline: time.Minute, ProgressDeadline: time.Hour}
	return as
}

func (g *harness) wantHealth(want state.Health) {
	g.t.Helper()
	if got := g.view(allocID).Health; got != want {
		g.t.Errorf("health %q, want %q", got, want)
	}
}

// TestHealth: an allocation is healthy once its tasks ran for min_healthy_time without interruption. A restart begins
// that anew, and after healthy_deadline it is unhealthy until it recovers.
func TestHealth(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(measured(task("a", nil), task("b", nil)))
		g.sleep(9 * time.Second)
		g.wantHealth(state.HealthStarting)
		g.sleep(time.Second)
		g.wantHealth(state.HealthHealthy)
		if err := g.r.RestartAlloc(t.Context(), allocID, "a"); err != nil {
			t.Fatal(err)
		}
		g.sleep(time.Second)
		g.wantHealth(state.HealthStarting)
		g.sleep(10 * time.Second)
		g.wantHealth(state.HealthHealthy)

		g.reopen() // the last word stands until there is a new one
		g.sleep(5 * time.Second)
		g.wantHealth(state.HealthUnsaid)
		g.sleep(5 * time.Second)
		g.wantHealth(state.HealthHealthy)
	})
}

func TestUnhealthy(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		a := task("a", conf{"run_for": "8s", "exit_code": 1})
		a.RestartPolicy = state.RestartPolicy{Attempts: 100, Interval: time.Hour, Delay: time.Second,
			Mode: state.RestartModeFail}
		g.run(measured(a))
		g.sleep(59 * time.Second)
		g.wantHealth(state.HealthStarting)
		g.sleep(2 * time.Second)
		g.wantHealth(state.HealthUnhealthy)
		found := false
		for _, e := range g.view(allocID).Tasks["a"].Events {
			found = found || e.Type == runtime.EventUnhealthy
		}
		if !found {
			t.Error("no event says so")
		}
		if got := g.view(allocID).Description; !strings.HasPrefix(got, "not healthy within 1m0s: ") {
			t.Errorf("it is described as %q", got)
		}
	})
}

// checks are checks whose result a test sets.
type checks struct {
	why     string
	changed chan struct{}
}

func (c *checks) Passing(string) (bool, string) { return c.why == "", c.why }
func (c *checks) Changed() <-chan struct{}      { return c.changed }
func (c *checks) Known() bool                   { return c.why != "pending" }
func (c *checks) Stop()                         {}

func TestHealthByChecks(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		c := &checks{why: `check "http": 500`, changed: make(chan struct{}, 1)}
		g.change = func(cfg *runtime.Config) {
			cfg.Checks = func(runtime.StepInput) runtime.Checker { return c }
		}
		g.reopen()
		g.run(measured(task("a", nil)))
		g.sleep(30 * time.Second)
		g.wantHealth(state.HealthStarting)
		for _, step := range []struct {
			reason string
			wait   time.Duration
			want   state.Health
		}{
			{"", 11 * time.Second, state.HealthHealthy}, {"500", time.Second, state.HealthStarting},
			{"500", time.Minute, state.HealthUnhealthy}, {"", 11 * time.Second, state.HealthHealthy},
		} {
			c.why = step.reason
			c.changed <- struct{}{}
			g.sleep(step.wait)
			g.wantHealth(step.want)
		}
	})
}

// TestNobodyAsksForHealth: batch jobs and those that were registered before say nothing.
func TestNobodyAsksForHealth(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(service(task("a", nil)))
		g.sleep(time.Hour)
		g.wantHealth(state.HealthUnsaid)
	})
}

// TestChecksChangeInPlace: a new version that only watches otherwise is taken over while the tasks run on. What was
// said of the allocation stands until the new checks have said something.
func TestChecksChangeInPlace(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		var now *checks
		seen := ""
		g.change = func(cfg *runtime.Config) {
			cfg.Checks = func(in runtime.StepInput) runtime.Checker {
				now = &checks{why: "pending", changed: make(chan struct{}, 1)}
				seen = in.Group.Services[0].Checks[0].Path
				return now
			}
		}
		say := func(reason string, wait time.Duration) {
			now.why = reason
			now.changed <- struct{}{}
			g.sleep(wait)
		}
		version := func(n uint64, path string) runtime.Assigned {
			as := measured(task("a", nil))
			as.Job.Version = n
			as.Job.TaskGroups[1].Services = []state.Service{{Name: "web", Checks: []state.ServiceCheck{{Path: path}}}}
			group := *as.Alloc.AllocGroup
			group.JobVersion = n
			as.Alloc.AllocGroup = &group
			return as
		}
		g.reopen()
		g.run(version(0, "/old"))
		say("", 11*time.Second)
		g.wantHealth(state.HealthHealthy)

		g.run(version(1, "/new"))
		g.sleep(time.Second)
		if seen != "/new" || g.view(allocID).Tasks["a"].Restarts != 0 {
			t.Errorf("checks %q; %+v", seen, g.view(allocID).Tasks["a"])
		}
		g.wantHealth(state.HealthHealthy)
		say("500", time.Second)
		g.wantHealth(state.HealthStarting)
		say("", 11*time.Second)
		g.wantHealth(state.HealthHealthy)
		g.wantRunning(1)

		first := now
		same := version(2, "/new")
		same.Job.TaskGroups[1].Count = 7
		g.run(same)
		if now != first {
			t.Error("checks that stay the same began anew")
		}
	})
}
