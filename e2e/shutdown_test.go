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
	"github.com/drover-io/drover/internal/testing/image"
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

// shutdown is one node with a database that needs two seconds to save.
type shutdown struct {
	n     *testbed.Node
	h     *testbed.Testbed
	alloc api.AllocListItem
}

func TestShutdown(t *testing.T) {
	t.Parallel()
	h := form(t, testbed.Options{Servers: 1, Driver: testbed.DriverContainerd})
	img, err := image.Build(buildProbe(t), image.Config{})
	if err != nil {
		t.Fatal(err)
	}
	tar := filepath.Join(h.Dir, "probe.tar")
	if err := image.WriteTar(img, tar, "example.test/probe:1"); err != nil {
		t.Fatal(err)
	}
	s := &shutdown{h: h, n: h.Nodes[0]}
	command(t, s.n, 0, "job", "run", jobFile(t, fmt.Sprintf(databaseJob, tar)))
	s.alloc = becomes(t, s.n, "db", state.ClientRunning)
	inTurn(t, []chapter{
		{"the agent stops its tasks in order", s.withAgent},
		{"the command stops tasks that have no agent", s.withoutAgent},
		{"containers outlive a SIGTERM to their shim", s.terminateAll},
	})
}

const orderly = "main interrupt, main saved, sidecar terminated, sidecar saved"

func (s *shutdown) withAgent(t *testing.T) {
	s.clearLog(t)
	done := make(chan error, 1)
	go func() { done <- s.run(t.Context()) }()
	eventually(t, 10*time.Second, "the allocation leaves its service", func(ctx context.Context) error {
		if out, _ := s.n.Drover(ctx, "service", "why", "db"); !strings.Contains(out, "is restarting") {
			return fmt.Errorf("service why prints %s", out)
		}
		return nil
	})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if code, err := s.n.AgentEnd(t.Context(), time.Minute); code != 0 || err != nil {
		t.Errorf("the agent's exit: %d, %v", code, err)
	}
	if got := s.log(); got != orderly {
		t.Errorf("the tasks logged %q, want %q", got, orderly)
	}
	s.reboot(t)
}

func (s *shutdown) withoutAgent(t *testing.T) {
	s.clearLog(t)
	s.stopAgent(t)
	if err := s.run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := s.log(); got != orderly {
		t.Errorf("the tasks logged %q, want %q", got, orderly)
	}
	s.reboot(t)
}

// terminateAll is the last step of an init system that knows nothing of Drover, with containerd outliving the shim.
func (s *shutdown) terminateAll(t *testing.T) {
	s.clearLog(t)
	s.stopAgent(t)
	isShim := func(p testbed.Process) bool { return slices.Contains(p.Args, "-namespace") }
	for _, p := range s.n.Processes() {
		if isShim(p) || p.Comm == "probe" {
			if err := syscall.Kill(p.PID, syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
		}
	}
	eventually(t, 10*time.Second, "the shim exits", func(context.Context) error {
		if slices.ContainsFunc(s.n.Processes(), isShim) {
			return fmt.Errorf("it runs, and the tasks logged %q", s.log())
		}
		return nil
	})
	says(t, s.log(), "main saved")
}

func (s *shutdown) run(ctx context.Context) error {
	_, err := s.n.Run(ctx, s.h.Drover, "agent", "shutdown", "--data-dir", filepath.Join(s.n.Dir, "data"))
	return err
}

func (s *shutdown) stopAgent(t *testing.T) {
	t.Helper()
	if err := s.n.SignalAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if _, err := s.n.AgentEnd(t.Context(), time.Minute); err != nil {
		t.Fatal(err)
	}
	if got := s.log(); got != "" {
		t.Fatalf("stopping the agent made the tasks log %q", got)
	}
}

// reboot checks that the same allocation runs again, and that no restart is counted.
func (s *shutdown) reboot(t *testing.T) {
	t.Helper()
	for _, step := range []func() error{s.n.PowerOff, s.n.Boot, s.n.StartAgent} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	x := becomes(t, s.n, "db", state.ClientRunning)
	if x.ID != s.alloc.ID || x.TaskStates["main"].Restarts != 0 {
		t.Errorf("allocation %s runs in place of %s, or was restarted:\n%s", x.ID, s.alloc.ID, events(x))
	}
}

func (s *shutdown) logFile() string {
	return filepath.Join(s.n.Dir, "data/client/allocs", s.alloc.ID, "alloc/data/log")
}

func (s *shutdown) log() string {
	text, _ := os.ReadFile(s.logFile()) // there is none until a task writes
	return strings.ReplaceAll(strings.TrimSpace(string(text)), "\n", ", ")
}

// clearLog empties the log once both tasks handle signals.
func (s *shutdown) clearLog(t *testing.T) {
	t.Helper()
	eventually(t, 20*time.Second, "both tasks start", func(context.Context) error {
		if strings.Count(s.log(), "started") != 2 {
			return fmt.Errorf("they logged %q", s.log())
		}
		return nil
	})
	if err := os.Truncate(s.logFile(), 0); err != nil {
		t.Fatal(err)
	}
}
