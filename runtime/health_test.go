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

// checkedEvery returns a task with a check at the given interval.
func checkedEvery(interval time.Duration, t state.Task) state.Task {
	t = withCheck(t)
	t.Services[0].Checks[0].Interval = interval
	return t
}

func TestHealthByChecks(t *testing.T) {
	withProbes(t, func(t *testing.T, h *harness, p *fakeProbes) {
		p.failing.Store(true)
		h.run(withHealth(checkedEvery(time.Second, task("a", nil))))
		h.sleep(30 * time.Second)
		h.wantHealth(state.HealthStarting)

		for _, step := range []struct {
			failing bool
			wait    time.Duration
			want    state.Health
		}{
			{false, 12 * time.Second, state.HealthHealthy}, {true, 2 * time.Second, state.HealthStarting},
			{true, time.Minute, state.HealthUnhealthy}, {false, 12 * time.Second, state.HealthHealthy},
		} {
			p.failing.Store(step.failing)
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

// TestChecksChangeInPlace checks that a job version that changes only a check's interval takes effect without a restart
// or a change of health.
func TestChecksChangeInPlace(t *testing.T) {
	withProbes(t, func(t *testing.T, h *harness, p *fakeProbes) {
		version := func(n uint64, interval time.Duration) runtime.Assigned {
			as := withHealth(checkedEvery(interval, task("a", nil)))
			as.Job.Version = n
			group := *as.Alloc.AllocGroup
			group.JobVersion = n
			as.Alloc.AllocGroup = &group
			return as
		}
		h.run(version(0, time.Hour))
		h.sleep(11 * time.Second)
		h.wantHealth(state.HealthHealthy)

		h.run(version(1, time.Second))
		h.sleep(2 * time.Second)
		h.wantHealth(state.HealthHealthy)
		if got := h.view(allocID).Tasks["a"]; got.Restarts != 0 {
			t.Errorf("the task was restarted: %+v", got)
		}

		p.failing.Store(true)
		h.sleep(2 * time.Second)
		h.wantHealth(state.HealthStarting)
		h.wantRunning(1)
	})
}
