package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// jobSpec returns a job file with one task of the fake driver. script is the task's configuration.
func jobSpec(id, kind string, count int, script string) string {
	update := ""
	if kind == "service" { // a running allocation is healthy immediately, and any failure fails the deployment
		update = "update {\n      min_healthy_time  = \"0s\"\n      progress_deadline = \"0s\"\n    }\n" +
			"    migrate {\n      min_healthy_time = \"0s\"\n    }"
	}
	return fmt.Sprintf(`job %q {
  type = %q
  group "g" {
    count = %d
    %s
    restart {
      attempts = 0
      mode     = "fail"
    }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    task "t" {
      driver = "fake"
      config {
        %s
      }
    }
  }
}`, id, kind, count, update, script)
}

// backgroundCmd is a command that runs concurrently with the test.
type backgroundCmd struct {
	h      *storyCluster
	out    lockedBuffer
	cancel context.CancelFunc
	code   int
	wg     sync.WaitGroup
}

func (h *storyCluster) startCommand(args ...string) *backgroundCmd {
	x := &backgroundCmd{h: h}
	ctx, cancel := context.WithCancel(h.t.Context())
	x.cancel = cancel
	x.wg.Go(func() { x.code = execute(ctx, h.app(strings.NewReader(""), &x.out, &x.out), args) })
	h.t.Cleanup(func() { x.interrupt() })
	return x
}

// interrupt cancels the command, if it is still running, and returns its exit code.
func (x *backgroundCmd) interrupt() int {
	x.cancel()
	return x.wait()
}

func (x *backgroundCmd) wait() int {
	x.wg.Wait()
	return x.code
}

func (x *backgroundCmd) waitOutput(text string) {
	x.h.t.Helper()
	x.h.waitFor(&x.out, text)
}

func TestInterruptingDetaches(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		x := h.startCommand("job", "run", h.file("long.hcl", jobSpec("long", "batch", 1, `run_for = "1h"`)))
		x.waitOutput("running on n1")
		if code := x.interrupt(); code != 0 || !strings.Contains(x.out.String(),
			"Detached. The job is still running. See: drover job status long") {
			t.Errorf("exit %d:\n%s", code, x.out.String())
		}
		h.waitAllocs("long", 1, state.ClientRunning)

		x = h.startCommand("logs", "-f", "long")
		x.waitOutput("Logs of")
		if code := x.interrupt(); code != 0 {
			t.Errorf("following logs, interrupted: exit %d:\n%s", code, x.out.String())
		}

		h.must("job", "run", "--detach",
			h.file("stubborn.hcl", jobSpec("stubborn", "service", 1, `ignore_term = true`)))
		h.waitAllocs("stubborn", 1, state.ClientRunning)
		x = h.startCommand("job", "stop", "stubborn")
		x.waitOutput("Stopping job")
		x.waitOutput("stopping on n1")
		if code := x.interrupt(); code != 0 || !strings.Contains(x.out.String(), "Detached.") {
			t.Errorf("stopping, interrupted: exit %d:\n%s", code, x.out.String())
		}
	})
}

func TestFollowingLogsStopsWhenTaskExits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", "--detach", h.file("short.hcl", jobSpec("short", "batch", 1, `stdout = "done soon"`)))
		h.waitAllocs("short", 1, state.ClientRunning)
		x := h.startCommand("alloc", "logs", "-f", "short")
		x.waitOutput("done soon")

		h.must("alloc", "signal", "--signal", "SIGKILL", "short")
		if code := x.wait(); code != 0 || !strings.Contains(x.out.String(), "done soon\n") {
			t.Errorf("exit %d:\n%s", code, x.out.String())
		}
		h.waitAllocs("short", 1, state.ClientFailed)
	})
}

func TestLogsOfAllReplicasWithTimestamps(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", "--detach", h.file("web.hcl", jobSpec("web", "service", 2, `stdout = "hello"`)))
		h.waitAllocs("web", 2, state.ClientRunning)

		line := regexp.MustCompile(`(?m)^20\d\d-\S+\.\d{3}Z (g\[\d\] \w+ \| )?hello$`)
		for command, want := range map[string]int{"logs": 2, "job logs": 2, "alloc logs": 1, "logs --stdout": 2} {
			out := h.must(append(strings.Fields(command), "--timestamps", "web")...)
			if got := len(line.FindAllString(out, -1)); got != want {
				t.Errorf("%s printed %d lines with a time, want %d:\n%s", command, got, want, out)
			}
		}

		tty, shown := openTerminal(t)
		code := execute(t.Context(), h.app(strings.NewReader(""), tty, tty), []string{"logs", "--timestamps", "web"})
		if err := tty.Close(); err != nil {
			t.Error(err)
		}
		if text := shown(); code != 0 || strings.Count(text, "hello") != 2 {
			t.Errorf("exit %d on a terminal: %q", code, text)
		}
	})
}

func TestApplyWaits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		out := h.must("apply", "--wait", h.file("a.hcl", jobSpec("web", "service", 2, `stdout = "one"`)))
		if !strings.Contains(out, "All 2 allocations are running after") {
			t.Errorf("got %s", out)
		}
	})
}

func TestJobRunTimesOut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		x := h.run("job", "run", "-timeout", "3s",
			h.file("slow.hcl", jobSpec("slow", "service", 1, `start_block_for = "1h"`)))
		if x.code != 1 || !strings.Contains(x.out, "Timed out after 3.") ||
			!strings.Contains(x.out, "0 of 1 running, 1 starting") {
			t.Errorf("exit %d:\n%s", x.code, x.all())
		}
	})
}

func TestRolloutStopsAtFirstFailure(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", h.file("a.hcl", jobSpec("web", "service", 3, `stdout = "one"`)))
		x := h.run("job", "run", h.file("b.hcl",
			jobSpec("web", "service", 3, "start_error = \"no such image\"\nnot_retryable = true")))
		for _, want := range []string{
			`Updated job "web" to version 1`, "Version 1 failed after", "no such image",
			"The job has 3 healthy allocations (3 of version 0)",
		} {
			if !strings.Contains(x.out, want) {
				t.Errorf("%q is missing", want)
			}
		}
		if x.code != 1 || t.Failed() {
			t.Errorf("exit %d:\n%s", x.code, x.all())
		}
	})
}

func TestJobRunReportsRestarts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		text := strings.Replace(jobSpec("flaky", "service", 1, "fail_runs = 1\nrun_for = \"1ms\""),
			"attempts = 0\n      mode     = \"fail\"",
			"attempts = 2\n      delay    = \"50ms\"\n      interval = \"10s\"\n      mode = \"fail\"", 1)
		x := h.run("job", "run", h.file("flaky.hcl", text))
		for _, want := range []string{`task "t": Terminated: exit code 1`, `task "t": Restarting: `,
			"The allocation is running after"} {
			if !strings.Contains(x.out, want) {
				t.Errorf("%q is missing", want)
			}
		}
		if x.code != 0 || t.Failed() {
			t.Errorf("exit %d:\n%s", x.code, x.all())
		}
	})
}

// TestNewConstraintExcludesCurrentNode adds a constraint to a job that could otherwise be updated in place. Only the
// scheduler can tell that the allocation has to move.
func TestNewConstraintExcludesCurrentNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		text := jobSpec("web", "service", 1, `stdout = "x"`)
		h.must("job", "run", h.file("a.hcl", text))
		text = strings.Replace(text, `group "g" {`,
			"group \"g\" {\nconstraint {\nattribute = \"${attr.kernel.name}\"\nvalue = \"plan9\"\n}", 1)
		x := h.run("job", "run", h.file("b.hcl", text))
		if x.code != 2 || !strings.Contains(x.out, `plan9" is not met: the value is "linux"`) ||
			!strings.Contains(x.out, "1 allocation of an older version may keep running for now.") {
			t.Errorf("exit %d:\n%s", x.code, x.all())
		}
	})
}

func TestJobChangedWhileFollowing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		slow := `start_block_for = "1h"`
		x := h.startCommand("job", "run", h.file("a.hcl", jobSpec("web", "service", 1, slow)))
		x.waitOutput("placed on n1")
		slow = `start_block_for = "2h"`
		h.must("job", "run", "--detach", h.file("b.hcl", jobSpec("web", "service", 2, slow)))
		if code := x.wait(); code != 1 || !strings.Contains(x.out.String(), "The job was replaced by version 1") {
			t.Errorf("exit %d:\n%s", code, x.out.String())
		}
		x = h.startCommand("job", "run", h.file("b.hcl", jobSpec("web", "service", 2, slow)))
		x.waitOutput("unchanged")
		h.must("job", "stop", "--detach", "web")
		if code := x.wait(); code != 1 || !strings.Contains(x.out.String(), "The job was stopped") {
			t.Errorf("exit %d:\n%s", code, x.out.String())
		}
	})
}

func TestLargeJobOmitsPerAllocationLines(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		text := strings.Replace(jobSpec("many", "service", 30, `stdout = "hi"`), "config {",
			"resources {\n cpu = 1\n memory = 10\n}\nconfig {", 1)
		x := h.run("job", "run", h.file("many.hcl", text))
		if x.code != 0 || !strings.Contains(x.out, "All 30 allocations are running after") ||
			strings.Contains(x.out, "placed on n1") {
			t.Errorf("exit %d:\n%s", x.code, x.all())
		}
	})
}

// TestWithoutALeader runs commands against a server that is waiting for its peers. Reads must be marked as stale, and
// writes must fail with a reason.
func TestWithoutALeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newOpenStoryCluster(t, func(c *config.Config) { c.Server.BootstrapExpect = 3 })
		for _, args := range [][]string{{"job", "status", "--stale"}, {"node", "status"}, {"status", "--stale"},
			{"operator", "raft", "list-peers", "--stale"}} {
			if x := h.run(args...); x.code != 0 || !strings.Contains(x.err, "Warning: the cluster has no leader.") {
				t.Errorf("%v: exit %d\n%s", args, x.code, x.all())
			}
		}
		start := time.Now()
		x := h.run("job", "run", h.file("a.hcl", jobSpec("web", "service", 1, `stdout = "x"`)))
		if x.code != 1 || !strings.HasPrefix(x.err, "Error: no leader: ") {
			t.Errorf("a write: exit %d\n%s", x.code, x.all())
		}
		if took := time.Since(start); took > 20*time.Second {
			t.Errorf("refusing a write took %s", took)
		}
	})
}

// TestProgressOnTerminal follows a job on a pseudo-terminal. The progress bar must be redrawn in place and erased at
// the end.
func TestProgressOnTerminal(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		tty, shown := openTerminal(t)
		a := h.app(strings.NewReader(""), tty, tty)
		code := execute(t.Context(), a,
			[]string{"job", "run", h.file("a.hcl", jobSpec("web", "service", 2, `stdout = "x"`))})
		if err := tty.Close(); err != nil {
			t.Error(err)
		}
		text := shown()
		if code != 0 || !strings.Contains(text, "[====================] 2 of 2 running") ||
			!strings.Contains(text, "\r\033[KAll 2 allocations are running after") {
			t.Errorf("exit %d: %q", code, text)
		}
		for _, line := range strings.Split(text, "\r\n") {
			if last := line[strings.LastIndex(line, "\r")+1:]; strings.Contains(last, "[=") {
				t.Errorf("the progress bar was not erased: %q", line)
			}
		}
		tty, shown = openTerminal(t)
		a = h.app(strings.NewReader(""), tty, tty)
		if code := execute(t.Context(), a, []string{"job", "validate", "testdata/broken.hcl"}); code != 1 {
			t.Errorf("exit %d", code)
		}
		if err := tty.Close(); err != nil {
			t.Error(err)
		}
		if text := shown(); !strings.Contains(text, "\033[1;31merror:") {
			t.Errorf("no color on a terminal: %q", text)
		}
	})
}

// openTerminal opens a pseudo-terminal. The returned function waits until the terminal is closed and returns its
// output. Until then the output must fit in the kernel's buffer of several KiB: a waiting reader would stop virtual
// time.
func openTerminal(t *testing.T) (tty *os.File, shown func() string) {
	t.Helper()
	ptmx, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("pseudo-terminals are unavailable:", err)
	}
	t.Cleanup(func() { _ = ptmx.Close() })
	var unlock, number int32
	for _, ioctl := range []struct {
		desc uintptr
		arg  *int32
	}{{unix.TIOCSPTLCK, &unlock}, {unix.TIOCGPTN, &number}} {
		if _, _, e := unix.Syscall(unix.SYS_IOCTL, ptmx.Fd(), ioctl.desc, uintptr(unsafe.Pointer(ioctl.arg))); e != 0 {
			t.Skip("pseudo-terminals are unavailable:", e)
		}
	}
	if tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Skip("pseudo-terminals are unavailable:", err)
	}
	return tty, func() string {
		text, _ := io.ReadAll(ptmx) // ends with EIO once the other end is closed
		return string(text)
	}
}

// TestLeadershipMoves runs three agents, transfers leadership, and stops the leader while a command is following a job.
func TestLeadershipMoves(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ports := []config.Ports{freePorts(t), freePorts(t), freePorts(t)}
		var clusters []*storyCluster
		for i := range ports {
			clusters = append(clusters, newOpenStoryCluster(t, func(c *config.Config) {
				c.Name = fmt.Sprintf("n%d", i+1)
				c.Ports = ports[i]
				c.Server.BootstrapExpect = 3
				c.Server.RaftTimeout = config.Default().Server.RaftTimeout // also limits a transfer
				for _, p := range ports {
					c.Server.RetryJoin = append(c.Server.RetryJoin, fmt.Sprintf("127.0.0.1:%d", p.Serf))
				}
				c.Server.RetryInterval = time.Second
			}))
		}
		h := clusters[0]
		h.wait("three voters and three nodes", func(ctx context.Context) error {
			conf, _, err := h.api.RaftConfiguration(ctx, api.QueryOptions{})
			if err != nil {
				return err
			}
			nodes, _, err := h.api.Nodes(ctx, api.QueryOptions{})
			voters := 0
			for _, p := range conf.Servers {
				if p.Voter {
					voters++
				}
			}
			if err == nil && (voters != 3 || len(nodes) != 3) {
				err = fmt.Errorf("%d voters, %d nodes", voters, len(nodes))
			}
			return err
		})
		leader := func() int {
			self := -1
			h.wait("a leader", func(ctx context.Context) error {
				for i, x := range clusters {
					if me, err := x.api.AgentSelf(ctx); err == nil && me.Leader {
						self = i
						return nil
					}
				}
				return fmt.Errorf("none")
			})
			return self
		}
		from := leader()
		to, err := clusters[(from+1)%3].api.AgentSelf(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if out := h.must("operator", "raft", "transfer-leadership", "--peer-id",
			to.NodeID); out != "Transferred leadership.\n" {
			t.Errorf("%q", out)
		}
		h.wait("the new leader", func(ctx context.Context) error {
			if me, err := clusters[(from+1)%3].api.AgentSelf(ctx); err != nil || !me.Leader {
				return fmt.Errorf("%+v, %v", me, err)
			}
			return nil
		})

		number := (from + 2) % 3
		watcher := clusters[number]
		constraint := fmt.Sprintf(
			"constraint {\n attribute = \"${node.unique.name}\"\n value = \"n%d\"\n}\ntask \"t\" {", number+1)
		text := strings.Replace(jobSpec("sum", "batch", 2, `run_for = "2s"`), `task "t" {`, constraint, 1)
		x := watcher.startCommand("job", "run", h.file("sum.hcl", text))
		x.waitOutput("running on")
		clusters[(from+1)%3].stop()
		if code := x.wait(); code != 0 || !strings.Contains(x.out.String(), "All 2 allocations completed") {
			t.Errorf("after the leader stopped: exit %d:\n%s", code, x.out.String())
		}
		if out := watcher.must("operator", "raft", "remove-peer", to.NodeID); !strings.Contains(out, "Removed server") {
			t.Errorf("%q", out)
		}
	})
}
