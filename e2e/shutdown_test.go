package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

const databaseJob = `job "db" {
  group "db" {
    shutdown_delay = "1s"
    update { min_healthy_time = "100ms" }
    network {
      port "http" { to = 8080 }
    }
    service {
      name = "db"
      port = "http"
    }
    task "main" {
      driver       = "docker"
      kill_signal  = "SIGINT"
      kill_timeout = "30s"
      config {
        image = "file://%s"
        args  = ["save", "2s"]
      }
    }
    task "sidecar" {
      driver = "docker"
      lifecycle {
        hook    = "prestart"
        sidecar = true
      }
      config {
        image = "file://%[1]s"
        args  = ["save", "1ms"]
      }
    }
  }
}
`

// shutdownScenario is one node with a database that needs two seconds to save its data.
type shutdownScenario struct {
	n     *testbed.Node
	bed   *testbed.Testbed
	alloc api.AllocListItem
}

func TestShutdown(t *testing.T) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{Servers: 1, Driver: testbed.DriverContainerd})
	tar, err := testbed.WriteImage(buildProbe(t), bed.Dir, "probe")
	must(t, err)
	s := &shutdownScenario{bed: bed, n: bed.Nodes[0]}
	command(t, s.n, 0, "job", "run", jobFile(t, fmt.Sprintf(databaseJob, tar)))
	s.alloc = waitAllocStatus(t, s.n, "db", state.ClientRunning)
	runSteps(t, []step{
		{"the agent stops its tasks in order", s.withAgent},
		{"the command stops tasks that have no agent", s.withoutAgent},
		{"containers outlive a SIGTERM to their shim", s.terminateAll},
	})
}

const orderlyShutdownLog = "main interrupt, main saved, sidecar terminated, sidecar saved"

func (s *shutdownScenario) withAgent(t *testing.T) {
	s.clearLog(t)
	done := make(chan error, 1)
	go func() { done <- s.run(t.Context()) }()
	eventually(t, 10*time.Second, "the allocation leaves its service", func(ctx context.Context) error {
		if out, _ := s.n.Drover(ctx, "service", "why", "db"); !strings.Contains(out, "is restarting") {
			return fmt.Errorf("service why prints %s", out)
		}
		return nil
	})
	must(t, <-done)
	if code, err := s.n.WaitAgentExit(t.Context(), time.Minute); code != 0 || err != nil {
		t.Errorf("the agent's exit: %d, %v", code, err)
	}
	if got := s.log(); got != orderlyShutdownLog {
		t.Errorf("the tasks logged %q, want %q", got, orderlyShutdownLog)
	}
	s.reboot(t)
}

func (s *shutdownScenario) withoutAgent(t *testing.T) {
	s.clearLog(t)
	s.stopAgent(t)
	must(t, s.run(t.Context()))
	if got := s.log(); got != orderlyShutdownLog {
		t.Errorf("the tasks logged %q, want %q", got, orderlyShutdownLog)
	}
	s.reboot(t)
}

// terminateAll simulates the last step of an init system that is unaware of Drover: SIGTERM to all tasks and shims,
// while containerd is still running.
func (s *shutdownScenario) terminateAll(t *testing.T) {
	s.clearLog(t)
	s.stopAgent(t)
	isShim := func(p testbed.Process) bool { return slices.Contains(p.Args, "-namespace") }
	for _, p := range s.n.Processes() {
		if isShim(p) || p.Comm == "probe" {
			must(t, syscall.Kill(p.PID, syscall.SIGTERM))
		}
	}
	eventually(t, 10*time.Second, "the shim exits", func(context.Context) error {
		if slices.ContainsFunc(s.n.Processes(), isShim) {
			return fmt.Errorf("the shim is running, and the tasks logged %q", s.log())
		}
		return nil
	})
	wantOutput(t, s.log(), "main saved")
}

func (s *shutdownScenario) run(ctx context.Context) error {
	_, err := s.n.Run(ctx, s.bed.Drover, "agent", "shutdown", "--data-dir", filepath.Join(s.n.Dir, "data"))
	return err
}

func (s *shutdownScenario) stopAgent(t *testing.T) {
	t.Helper()
	must(t, s.n.StopAgent(t.Context(), syscall.SIGTERM, time.Minute))
	if got := s.log(); got != "" {
		t.Fatalf("stopping the agent made the tasks log %q", got)
	}
}

// reboot checks that the same allocation runs again, and that no restart is counted.
func (s *shutdownScenario) reboot(t *testing.T) {
	t.Helper()
	must(t, s.n.Reboot())
	a := waitAllocStatus(t, s.n, "db", state.ClientRunning)
	if a.ID != s.alloc.ID || a.TaskStates["main"].Restarts != 0 {
		t.Errorf("allocation %s runs in place of %s, or was restarted:\n%s", a.ID, s.alloc.ID, events(a))
	}
}

func (s *shutdownScenario) logFile() string {
	return filepath.Join(s.n.Dir, "data/client/allocs", s.alloc.ID, "alloc/data/log")
}

func (s *shutdownScenario) log() string {
	text, _ := os.ReadFile(s.logFile()) // the file does not exist until a task writes to it
	return strings.ReplaceAll(strings.TrimSpace(string(text)), "\n", ", ")
}

// clearLog empties the log once both tasks handle signals.
func (s *shutdownScenario) clearLog(t *testing.T) {
	t.Helper()
	eventually(t, 20*time.Second, "both tasks start", func(context.Context) error {
		if strings.Count(s.log(), "started") != 2 {
			return fmt.Errorf("they logged %q", s.log())
		}
		return nil
	})
	must(t, os.Truncate(s.logFile(), 0))
}
