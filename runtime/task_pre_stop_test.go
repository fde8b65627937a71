package runtime_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestPreStop(t *testing.T) {
	run := func(args ...string) state.PreStop { return state.PreStop{Command: args[0], Args: args[1:]} }
	for name, c := range map[string]struct {
		hook         state.PreStop
		signal, exit time.Duration
		failure      string
	}{
		"sleep":        {state.PreStop{Sleep: time.Second}, time.Second, 5 * time.Second, ""},
		"interpolated": {run("sleep", "${env.WAIT}"), 2 * time.Second, 5 * time.Second, ""},
		"secret":       {run("exit", "${secret.s.code}"), 0, 5 * time.Second, "exit code 7"},
		"fails":        {run("exit", "1"), 0, 5 * time.Second, "exit code 1"},
		"hangs": {run("sleep", "1h"), 5 * time.Second, 7 * time.Second,
			"not finished within the kill timeout of 5s"},
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				a := task("a", conf{"ignore_term": true})
				a.PreStop, a.Env = &c.hook, map[string]string{"WAIT": "2s"}
				a.Templates = []state.Template{{EmbeddedTmpl: "secret.s.code=7", DestPath: "secrets/.s.env",
					Envvars: true, Perms: "0400", ChangeMode: state.ChangeRestart}}
				h.run(service(a))
				start := time.Now().UnixNano()
				h.stop(allocID)
				h.sleep(10 * time.Second)

				events := map[string]state.TaskEvent{}
				for _, e := range h.wantStatus(allocID, state.ClientComplete).Tasks["a"].Events {
					events[e.Type] = e
				}
				signal := time.Duration(events[runtime.EventKilling].Time - start)
				exit := time.Duration(events[runtime.EventTerminated].Time - start)
				if signal != c.signal || exit != c.exit {
					t.Errorf("signal after %s and exit after %s, want %s and %s", signal, exit, c.signal, c.exit)
				}
				if got := events["Pre-Stop Failed"].Message; got != c.failure {
					t.Errorf("failure %q, want %q", got, c.failure)
				}
				if n := h.machine.Commands(); n != 0 {
					t.Errorf("%d commands are still running", n)
				}
			})
		})
	}
}

func TestFinishedPreStopIsNotRepeated(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		a := task("a", conf{"ignore_term": true})
		a.PreStop = &state.PreStop{Command: "echo"}
		h.run(service(a))
		h.stop(allocID)
		h.reopen()
		h.sleep(10 * time.Second)

		if got := describe(h.wantStatus(allocID, state.ClientComplete)); strings.Count(got, "Pre-Stop") != 1 {
			t.Errorf("want one pre_stop:\n%s", got)
		}
	})
}

func TestPreStopDoesNotDelayFencing(t *testing.T) {
	for _, stopping := range []bool{false, true} {
		withHarness(t, func(t *testing.T, h *harness) {
			var cut atomic.Bool
			h.configure = func(cfg *runtime.Config) {
				cfg.MaxKillTimeout, cfg.Watchdog = time.Hour, h.driver.Watchdog()
				cfg.RenewLeases = func(_ context.Context, ids []string) (runtime.LeaseGrant, error) {
					if cut.Load() {
						return runtime.LeaseGrant{}, runtime.ErrUnavailable
					}
					return runtime.LeaseGrant{Granted: ids}, nil
				}
			}
			h.reopen()

			a := task("a", conf{"ignore_term": true})
			a.PreStop, a.KillTimeout = &state.PreStop{Sleep: time.Hour}, time.Hour
			as := service(a)
			as.Alloc.Singleton = true
			h.run(as)
			h.sleep(10 * time.Second)
			h.wantRunning(1)

			var ops opLog
			h.machine.Hook(ops.record)
			cut.Store(true)
			if stopping {
				h.stop(allocID)
			}
			h.sleep(state.LeaseStopAfter + state.LeaseRenewInterval/2)
			ops.want(t, "-a")
		})
	}
}
