package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/runtime/watchdog"
)

// singletonsJob has one singleton for each driver. The shells ignore SIGTERM, so only the watchdog's kill stops them.
const singletonsJob = `job "one" {
  update { min_healthy_time = "100ms" }
  group "container" {
    singleton = true
    task "t" {
      driver = "docker"
      config { image = "file://%s" }
    }
  }
  dynamic "group" {
    for_each = ["exec", "raw_exec"]
    labels   = [group.value]
    content {
      singleton = true
      task "t" {
        driver = group.value
        config {
          command = "/bin/sh"
          args    = ["-c", "trap '' TERM; exec sleep 3600"]
        }
      }
    }
  }
}
`

// singletonProcesses returns the fencing tokens of the singletons on a node, by group.
func singletonProcesses(n *testbed.Node) map[string]string {
	tokens := map[string]string{}
	for _, p := range n.Processes() {
		if token := p.Getenv("DROVER_FENCE_TOKEN"); token != "" && (p.Comm == "hello" || p.Comm == "sleep") {
			tokens[p.Getenv("DROVER_GROUP_NAME")] = fmt.Sprint(token, " process ", p.PID)
		}
	}
	return tokens
}

func watchdogOf(n *testbed.Node) (pid int) {
	for _, p := range n.Processes() {
		if slices.Contains(p.Args, watchdog.Command) {
			pid = p.PID
		}
	}
	return pid
}

// TestSingleton moves singletons back and forth between two workers. The tests in virtual time check the deadlines.
func TestSingleton(t *testing.T) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 2, ServersOnly: true, Driver: testbed.DriverContainerd})
	server, a, b := bed.Nodes[0], bed.Nodes[1], bed.Nodes[2]
	command(t, server, 0, "node", "eligibility", "--disable", b.Name)
	command(t, server, 0, "job", "run", jobFile(t, fmt.Sprintf(singletonsJob, helloImage(t))))
	command(t, server, 0, "node", "eligibility", "--enable", b.Name)
	runSteps(t, []step{
		{"the watchdog outlives the agent, which restarts a dead one", func(t *testing.T) {
			before, first := singletonProcesses(a), watchdogOf(a)
			if len(before) != 3 || first == 0 || watchdogOf(b) != 0 {
				t.Fatalf("singletons %v, watchdogs %d and %d; want 3 and a watchdog, on one node", before, first,
					watchdogOf(b))
			}
			must(t, errors.Join(a.KillAgent(t.Context()), a.StartAgent(), syscall.Kill(first, syscall.SIGKILL)))
			eventually(t, 10*time.Second, "a new watchdog runs", func(context.Context) error {
				if pid := watchdogOf(a); pid == 0 || pid == first {
					return errors.New("it does not")
				}
				return nil
			})
			if after := singletonProcesses(a); fmt.Sprint(after) != fmt.Sprint(before) {
				t.Errorf("singletons = %v, want %v", after, before)
			}
		}},
		{"a frozen agent's singletons move", func(t *testing.T) {
			awaitFencing(t, a, b, func() error { return a.SignalAgent(syscall.SIGSTOP) })
			must(t, a.SignalAgent(syscall.SIGCONT))
			eventually(t, 30*time.Second, "the fenced allocations are cleaned up", func(context.Context) error {
				if left := singletonProcesses(a); len(left) > 0 {
					t.Fatalf("fenced singletons have started again: %v", left)
				}
				if watchdogOf(a) != 0 {
					return errors.New("the watchdog is still running")
				}
				return nil
			})
		}},
		{"a partitioned node's singletons move", func(t *testing.T) { awaitFencing(t, b, a, b.CutLink) }},
	})
}

// awaitFencing injects a fault and waits until all singletons have moved, without overlap and with greater tokens.
func awaitFencing(t *testing.T, from, to *testbed.Node, fault func() error) {
	before, start := singletonProcesses(from), time.Now()
	must(t, fault())
	var lastSeen time.Duration
	took := eventually(t, time.Minute, "the singletons have moved", func(context.Context) error {
		moved, left := singletonProcesses(to), singletonProcesses(from)
		if len(left) > 0 {
			lastSeen = time.Since(start)
		}
		for group, token := range moved {
			if left[group] != "" || token[:30] <= before[group][:30] {
				t.Fatalf("group %s runs as %q, after %q; still running: %v", group, token, before[group], left)
			}
		}
		if len(moved) < len(before) {
			return fmt.Errorf("%d of %d have", len(moved), len(before))
		}
		return nil
	})
	t.Logf("last seen after %s, replaced after %s", lastSeen, took)
}
