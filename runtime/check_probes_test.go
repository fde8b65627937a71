package runtime_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// kindProbes sets the results of probes, and counts their attempts, by kind. They fail by default.
type kindProbes struct {
	mu       sync.Mutex
	status   map[string]string
	attempts map[string]int
}

func withKindProbes(t *testing.T, test func(t *testing.T, h *harness, p *kindProbes)) {
	withHarness(t, func(t *testing.T, h *harness) {
		p := &kindProbes{status: map[string]string{}, attempts: map[string]int{}}
		p.set(state.CheckCritical, "startup", "readiness", "liveness")
		h.configure = func(cfg *runtime.Config) { cfg.Probe = p.probe }
		h.reopen()
		test(t, h, p)
	})
}

func (p *kindProbes) probe(_ runtime.StepInput, c state.GroupCheck) runtime.Probe {
	return func(context.Context) (status, output string) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.attempts[c.Probe.Kind]++
		return p.status[c.Probe.Kind], "output"
	}
}

func (p *kindProbes) set(status string, kinds ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, kind := range kinds {
		p.status[kind] = status
	}
}

func (p *kindProbes) wantAttempts(t *testing.T, kind string, want int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if got := p.attempts[kind]; got != want {
		t.Errorf("the %s probe ran %d times, want %d", kind, got, want)
	}
}

func probed(t state.Task, kinds ...string) state.Task {
	for _, kind := range kinds {
		t.Probes = append(t.Probes, state.Probe{Kind: kind, Type: state.CheckTCP, PortLabel: "80",
			Interval: 10 * time.Second, Timeout: time.Second, SuccessThreshold: 1, FailureThreshold: 3})
	}
	return t
}

// wantProbes checks the statuses of the probes of task "a", and its restarts.
func (h *harness) wantProbes(want string, restarts int) {
	h.t.Helper()
	report := h.view(allocID)
	var got []string
	for _, c := range report.Tasks["a"].Checks {
		got = append(got, c.Status)
	}
	if strings.Join(got, " ") != want || report.Tasks["a"].Restarts != restarts {
		h.t.Fatalf("probes are %v, want %s after %d restarts\n%s", got, want, restarts, describe(report))
	}
}

func TestStartupProbeHoldsBackTheOthers(t *testing.T) {
	withKindProbes(t, func(t *testing.T, h *harness, p *kindProbes) {
		as := withHealth(probed(task("a", nil), "liveness", "readiness", "startup"))
		p.set(state.CheckPassing, "readiness", "liveness")
		h.run(as)
		h.sleep(29 * time.Second)
		h.wantProbes("pending pending pending", 0)
		h.sleep(25 * time.Second)
		h.wantProbes("pending pending pending", 1)
		p.wantAttempts(t, "readiness", 0)
		p.wantAttempts(t, "liveness", 0)

		p.set(state.CheckPassing, "startup")
		h.sleep(time.Second)
		h.wantProbes("passing passing passing", 1)

		p.set(state.CheckCritical, "startup")
		h.reopen()
		h.wantProbes("passing passing passing", 1)
		h.run(as)
		h.sleep(time.Minute)
		h.wantProbes("passing passing passing", 1)
		h.wantHealth(state.HealthHealthy)

		if err := h.runner.RestartAlloc(t.Context(), allocID, ""); err != nil {
			t.Fatal(err)
		}
		h.sleep(5 * time.Second)
		h.wantProbes("pending pending pending", 2)
	})
}

func TestReadinessProbeThresholds(t *testing.T) {
	withKindProbes(t, func(t *testing.T, h *harness, p *kindProbes) {
		a := probed(task("a", nil), "readiness")
		a.Probes[0].SuccessThreshold = 2
		p.set(state.CheckPassing, "readiness")
		h.run(batch(a))
		h.sleep(9 * time.Second)
		h.wantProbes("pending", 0)

		for _, step := range []struct{ result, want string }{
			{"passing", "passing"}, {"critical", "passing"}, {"critical", "passing"}, {"passing", "passing"},
			{"critical", "passing"}, {"critical", "passing"}, {"pending", "passing"}, {"critical", "critical"},
			{"passing", "critical"}, {"passing", "passing"},
		} {
			p.set(step.result, "readiness")
			h.sleep(10 * time.Second)
			h.wantProbes(step.want, 0)
		}
	})
}

// TestLivenessProbeOnlyRestarts also restarts the agent during the initial delay and during pre_stop.
func TestLivenessProbeOnlyRestarts(t *testing.T) {
	withKindProbes(t, func(t *testing.T, h *harness, p *kindProbes) {
		a := probed(task("a", nil), "liveness")
		a.Probes[0].InitialDelay = time.Minute
		a.PreStop = &state.PreStop{Sleep: 3 * time.Second}
		as := withHealth(a)
		h.run(as)
		h.sleep(10 * time.Second)
		h.wantHealth(state.HealthHealthy)

		h.reopen()
		h.run(as)
		h.sleep(49 * time.Second)
		p.wantAttempts(t, "liveness", 0)
		h.sleep(32 * time.Second)
		h.wantProbes("critical", 0)

		p.set(state.CheckPassing, "liveness")
		h.reopen()
		h.run(as)
		h.sleep(4 * time.Second)
		h.wantProbes("pending", 1)
	})
}

func TestPrestartTasksFollowAfter(t *testing.T) {
	withKindProbes(t, func(t *testing.T, h *harness, p *kindProbes) {
		first := probed(hookTask("prestart sidecar", "first", nil), "startup", "readiness")
		once := hookTask("prestart", "once", conf{"run_for": "2s"})
		last := hookTask("prestart sidecar", "last", conf{"kill_after": "1s"})
		once.Lifecycle.After, last.Lifecycle.After = "first", "once"
		as := service(task("main", conf{"kill_after": "1s"}), last, once, first)
		expect := func(want string, action func()) {
			t.Helper()
			var ops opLog
			h.machine.Hook(ops.record)
			action()
			h.sleep(10 * time.Second)
			ops.want(t, want)
		}

		expect("+first", func() { h.run(as) })
		expect("", func() { h.reopen(); h.run(as) })
		expect("+once +last +main", func() { p.set(state.CheckPassing, "startup") })
		expect("-main -last -first +first +last +main", func() {
			if err := h.runner.RestartAlloc(t.Context(), allocID, ""); err != nil {
				t.Fatal(err)
			}
		})
		expect("+first +once +last +main", func() {
			h.kill()
			h.machine.Reboot()
			h.boot = "boot-2"
			h.open()
			h.run(as)
		})
		expect("-main -last -first", func() { h.stop(allocID) })
	})
}
