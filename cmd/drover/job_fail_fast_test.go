package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
)

func failFastJob(h *storyCluster, setting bool, task string) string {
	return h.file("web.hcl", fmt.Sprintf(`job "web" {
  group "g" {
    count = 2
    update {
      max_parallel     = 2
      min_healthy_time = "2s"
      auto_revert      = true
      fail_fast        = %t
    }
    restart {
      attempts = 100
      delay    = "500ms"
    }
    task "t" {
      driver = "fake"
      %s
    }
  }
}`, setting, strings.ReplaceAll(task, ";", "\n")))
}

func TestFailFastRollsBack(t *testing.T) {
	tier.Slow(t, "waits for several deployments")
	t.Parallel()
	t.Run("command", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) { testFailFast(t, "--fail-fast", false) })
	})
	t.Run("leader", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) { testFailFast(t, "--fail-fast=false", true) })
	})
}

func testFailFast(t *testing.T, flag string, setting bool) {
	h := newStoryCluster(t).ready()
	h.must("job", "run", flag, failFastJob(h, setting, ""))

	const crash = `config {; run_for = "1ms"; exit_code = 1; stderr = %q; }`
	for _, c := range []struct{ task, once, reason string }{
		{fmt.Sprintf(crash, "no database"), "no database", "keeps exiting: exit code 1"},
		{fmt.Sprintf(crash, "exec /app: exec format error"), "Terminated", "wrong architecture"},
		{`config {; start_error = "no image"; not_retryable = true; }`, "Driver Failure", "no image"},
		{`resources { memory = 9000000 }`, "cannot place", "cannot be placed"},
		{`template {; destination = "x"; data = "{{ nomadVar \"nomad/jobs/web\" }}"; }`, "Missing", "does not exist"},
	} {
		h.must("job", "run", flag, failFastJob(h, setting, "")) // accepts the previous rollback
		h.must("job", "wait", "--for", "healthy", "web")
		x := h.run("job", "run", flag, failFastJob(h, setting, c.task))
		restored := strings.Contains(x.out, "was restored") && strings.Contains(x.out, "2 healthy allocations")
		times := strings.Count(x.out, c.once)
		overtaken := times == 0 && strings.Contains(x.out, c.reason) // the leader decided between two polls
		if x.code != 1 || !restored || times != 1 && !overtaken {
			t.Errorf("want exit code 1, a rollback and %q once; got %d:\n%s", c.once, x.code, x.all())
		}
		h.wantOutput("deployment list --json", 0, c.reason)
	}
}

func TestFailFastWaitsUntilANewJobIsHealthy(t *testing.T) {
	tier.Slow(t, "waits for a crash loop")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		file := h.file("late.hcl", `job "late" {
  group "g" {
    update { min_healthy_time = "1m" }
    restart { delay = "100ms" }
    task "t" {
      driver = "fake"
      config {
        run_for   = "2s"
        exit_code = 1
      }
    }
  }
}`)

		h.wantOutput("job run --fail-fast "+file, 1, "exit code 1", "Condition: ")
	})
}

func TestFailFastWithoutAnOlderVersion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		file := failFastJob(h, false, `config {; start_error = "no image"; not_retryable = true; }`)

		h.wantOutput("job run --fail-fast "+file, 1, "Registered job", `task "t" cannot start`, "no image")
		h.wantOutput("deployment status web", 0, "failed", "no image")
	})
}
