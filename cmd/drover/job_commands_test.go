package main

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestJobRestart restarts allocations in batches, both in place and by rescheduling them.
func TestJobRestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", h.file("web.hcl", jobSpec("web", "service", 3, `stdout = "x"`)))
		if out := h.must("job", "restart", "--batch-size", "2", "web"); strings.Count(out, "  restarted\n") != 3 ||
			!strings.Contains(out, "All 3 allocations restarted") {
			t.Error(out)
		}
		before := h.idOf("web.g[0]")
		if out := h.must("job", "restart", "--reschedule", "--batch-size", "100%", "web"); !strings.Contains(out,
			"All 3 allocations restarted") {
			t.Error(out)
		}
		if h.idOf("web.g[0]") == before {
			t.Error("the allocation was not replaced")
		}
		if x := h.run("job", "restart", "--task", "nothing", "web"); x.code != 1 ||
			!strings.Contains(x.err, "nothing") {
			t.Errorf("an unknown task: exit %d\n%s", x.code, x.all())
		}
		if x := h.runIn(t.Context(), "n\n", "job", "restart", "--batch-wait", "ask", "web"); x.code != 1 ||
			!strings.Contains(x.err, "Restart the next batch? [y/N]") {
			t.Errorf("a declined prompt: exit %d\n%s", x.code, x.all())
		}
		if x := h.run("job", "restart", "--group", "nothing", "web"); x.code != 1 ||
			!strings.Contains(x.err, `job "web" has no matching running allocations`) {
			t.Errorf("no matching allocation: exit %d\n%s", x.code, x.all())
		}
	})
}

// TestJobWait checks that `job wait` returns when another command brings the job into the requested state.
func TestJobWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		file := h.file("web.hcl", jobSpec("web", "service", 2, `stdout = "x"`))
		h.must("job", "run", "--detach", file)
		h.must("job", "wait", "--for", "healthy", "web")
		var out lockedBuffer
		var code int
		var wg sync.WaitGroup
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		wg.Go(func() {
			code = execute(ctx, h.app(strings.NewReader(""), &out, &out), []string{"job", "wait", "--for", "stopped",
				"web"})
		})
		h.must("job", "stop", "web")
		wg.Wait()
		if code != 0 || !strings.Contains(out.String(), `Job "web" is stopped after`) {
			t.Errorf("exit %d\n%s", code, out.String())
		}
		if x := h.run("job", "wait", "web"); x.code != 1 ||
			!strings.Contains(x.err, "the job is stopped; start it with drover job start web") {
			t.Errorf("waiting for a stopped job to run: exit %d\n%s", x.code, x.all())
		}
		h.must("job", "wait", "--for", "dead", "web")
		if x := h.run("job", "wait", "--for", "runing", "web"); x.code != 1 ||
			!strings.Contains(x.err, "did you mean running?") {
			t.Errorf("a misspelled --for value: exit %d\n%s", x.code, x.all())
		}
	})
}

func TestOnlyPlanShowsCaveats(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const file = "../../examples/postgres.nomad.hcl"
		plan, run := h.run("job", "plan", "--no-pin", file), h.run("job", "run", "--detach", "--no-pin", file)
		for _, caveat := range []string{"is a singleton", "replication is asynchronous"} {
			if !strings.Contains(plan.all(), caveat) || run.code != 0 || strings.Contains(run.all(), caveat) {
				t.Errorf("want %q only in the plan:\n%s\n%s", caveat, plan.all(), run.all())
			}
		}
	})
}
