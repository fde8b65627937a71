package runtime_test

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// withHealth returns a service allocation whose health is measured.
func withHealth(tasks ...state.Task) runtime.Assigned {
	as := service(tasks...)
	g := &as.Job.TaskGroups[1]
	g.Update = state.UpdateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks, MinHealthyTime: 10 * time.Second,
		HealthyDeadline: time.Minute, ProgressDeadline: time.Hour}
	return as
}

func (h *harness) wantHealth(want state.Health) {
	h.t.Helper()
	if got := h.view(allocID).Health; got != want {
		h.t.Errorf("health %q, want %q", got, want)
	}
}

// TestHealth checks that an allocation becomes healthy once its tasks have run for min_healthy_time without
// interruption, and that a restart resets the measurement.
func TestHealth(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(withHealth(task("a", nil), task("b", nil)))
		h.sleep(9 * time.Second)
		h.wantHealth(state.HealthStarting)
		h.sleep(time.Second)
		h.wantHealth(state.HealthHealthy)
		if err := h.runner.RestartAlloc(t.Context(), allocID, "a"); err != nil {
			t.Fatal(err)
		}
		h.sleep(time.Second)
		h.wantHealth(state.HealthStarting)
		h.sleep(10 * time.Second)
		h.wantHealth(state.HealthHealthy)

		h.reopen() // the last reported health stays valid until there is a new result
		h.sleep(5 * time.Second)
		h.wantHealth(state.HealthUnsaid)
		h.sleep(5 * time.Second)
		h.wantHealth(state.HealthHealthy)
	})
}

func TestUnhealthy(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		a := task("a", conf{"run_for": "8s", "exit_code": 1})
		a.RestartPolicy = state.RestartPolicy{Attempts: 100, Interval: time.Hour, Delay: time.Second,
			Mode: state.RestartModeFail}
		h.run(withHealth(a))
		h.sleep(59 * time.Second)
		h.wantHealth(state.HealthStarting)
		h.sleep(2 * time.Second)
		h.wantHealth(state.HealthUnhealthy)
		found := false
		for _, e := range h.view(allocID).Tasks["a"].Events {
			found = found || e.Type == runtime.EventUnhealthy
		}
		if !found {
			t.Error("no Alloc Unhealthy event")
		}
		if got := h.view(allocID).Description; !strings.HasPrefix(got, "not healthy within 1m0s: ") {
			t.Errorf("description = %q", got)
		}
	})
}

// fakeChecker is a Checker whose result the test sets.
type fakeChecker struct {
	reason  string
	changed chan struct{}
}

func (c *fakeChecker) Passing(string) (bool, string) { return c.reason == "", c.reason }
func (c *fakeChecker) Changed() <-chan struct{}      { return c.changed }
func (c *fakeChecker) Known() bool                   { return c.reason != "pending" }
func (c *fakeChecker) Stop()                         {}

func TestHealthByChecks(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		c := &fakeChecker{reason: `check "http": 500`, changed: make(chan struct{}, 1)}
		h.configure = func(cfg *runtime.Config) {
			cfg.Checks = func(runtime.StepInput) runtime.Checker { return c }
		}
		h.reopen()
		h.run(withHealth(task("a", nil)))
		h.sleep(30 * time.Second)
		h.wantHealth(state.HealthStarting)
		for _, step := range []struct {
			reason string
			wait   time.Duration
			want   state.Health
		}{
			{"", 11 * time.Second, state.HealthHealthy}, {"500", time.Second, state.HealthStarting},
			{"500", time.Minute, state.HealthUnhealthy}, {"", 11 * time.Second, state.HealthHealthy},
		} {
			c.reason = step.reason
			c.changed <- struct{}{}
			h.sleep(step.wait)
			h.wantHealth(step.want)
		}
	})
}

// TestHealthNotMeasured checks that a job without a health_check setting reports no health.
func TestHealthNotMeasured(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		h.sleep(time.Hour)
		h.wantHealth(state.HealthUnsaid)
	})
}

// TestChecksChangeInPlace checks that a job version that changes only the checks is applied without a restart, and that
// the health is unchanged until the new checks have a result.
func TestChecksChangeInPlace(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var checker *fakeChecker
		seen := ""
		h.configure = func(cfg *runtime.Config) {
			cfg.Checks = func(in runtime.StepInput) runtime.Checker {
				checker = &fakeChecker{reason: "pending", changed: make(chan struct{}, 1)}
				seen = in.Group.Services[0].Checks[0].Path
				return checker
			}
		}
		setResult := func(reason string, wait time.Duration) {
			checker.reason = reason
			checker.changed <- struct{}{}
			h.sleep(wait)
		}
		version := func(n uint64, path string) runtime.Assigned {
			as := withHealth(task("a", nil))
			as.Job.Version = n
			as.Job.TaskGroups[1].Services = []state.Service{{Name: "web", Checks: []state.ServiceCheck{{Path: path}}}}
			group := *as.Alloc.AllocGroup
			group.JobVersion = n
			as.Alloc.AllocGroup = &group
			return as
		}
		h.reopen()
		h.run(version(0, "/old"))
		setResult("", 11*time.Second)
		h.wantHealth(state.HealthHealthy)

		h.run(version(1, "/new"))
		h.sleep(time.Second)
		if seen != "/new" || h.view(allocID).Tasks["a"].Restarts != 0 {
			t.Errorf("checks %q; %+v", seen, h.view(allocID).Tasks["a"])
		}
		h.wantHealth(state.HealthHealthy)
		setResult("500", time.Second)
		h.wantHealth(state.HealthStarting)
		setResult("", 11*time.Second)
		h.wantHealth(state.HealthHealthy)
		h.wantRunning(1)

		first := checker
		same := version(2, "/new")
		same.Job.TaskGroups[1].Count = 7
		h.run(same)
		if checker != first {
			t.Error("unchanged checks were restarted")
		}
	})
}
