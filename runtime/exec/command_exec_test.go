package exec

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
)

// execIn runs a command in the fixture's task and returns its output.
func (fx *fixture) execIn(spec runtime.TaskSpec, stdin string,
	args ...string) (code int, out, errOut string, err error) {
	fx.Helper()
	var stdout, stderr bytes.Buffer
	code, err = fx.driver.Exec(fx.ctx(), spec, runtime.Command{
		Args: args, Stdin: io.NopCloser(strings.NewReader(stdin)), Stdout: &stdout, Stderr: &stderr,
	})
	return code, stdout.String(), stderr.String(), err
}

func TestExec(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec("echo up; exec sleep 1000")
		spec.Labels[runtime.LabelNode] = "node-1"
		fx.start(spec)
		fx.waitForOutput("up")
		t := fx.T
		if code, out, errOut, err := fx.execIn(spec, "moo", "sh", "-c", "cat; echo oops >&2; exit 3"); code != 3 ||
			out != "moo" || errOut != "oops\n" || err != nil {
			t.Errorf("exit code %d, %q, %q, %v", code, out, errOut, err)
		}
		if _, out, _, err := fx.execIn(spec, "", "sh", "-c",
			"echo $GREETING $DROVER_COMMAND; pwd"); !strings.HasPrefix(out, "moo node-1/") ||
			!strings.Contains(out, fx.root) || err != nil {
			t.Errorf("environment and directory: %q, %v", out, err)
		}
		if fx.driver.mode.namespaces {
			if _, out, _, err := fx.execIn(spec, "", "sh", "-c", "cat /proc/1/comm"); out != "drover-init\n" ||
				err != nil {
				t.Errorf("first process of its namespace: %q, %v", out, err)
			}
		}
		if code, _, _, err := fx.execIn(spec, "", "no-such-program"); code != 127 ||
			!errors.Is(err, runtime.ErrNoCommand) {
			t.Errorf("no such program: exit code %d, %v", code, err)
		}
		if code, _, _, err := fx.execIn(spec, "", "/etc/passwd"); code != 126 ||
			!errors.Is(err, runtime.ErrBadCommand) {
			t.Errorf("not executable: exit code %d, %v", code, err)
		}
		if code, _, _, err := fx.execIn(spec, "", "sh", "-c", "kill -KILL $$"); code != 137 || err != nil {
			t.Errorf("killed: exit code %d, %v", code, err)
		}
		start := time.Now()
		if _, out, _, err := fx.execIn(spec, "", "sh", "-c", "sleep 1000 & echo $!"); out == "" || err != nil ||
			speed.Check(time.Since(start), 10*time.Second) != nil {
			t.Errorf("a background process delayed Exec: %q, %v, %s", out, err, time.Since(start))
		}
		if _, out, _, err := fx.execIn(spec, "", "sh", "-c", "head -c 1000000 /dev/zero"); len(out) != 1_000_000 ||
			err != nil {
			t.Errorf("%d bytes, %v", len(out), err)
		}
	})
}

// TestExecTerminal checks that a command gets its own terminal, with the size of the user's.
func TestExecTerminal(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec("exec sleep 1000")
		fx.start(spec)
		r, w := io.Pipe()
		var out lockedBuffer
		sizes := make(chan runtime.TTYSize, 1)
		var wg sync.WaitGroup
		wg.Go(func() {
			code, err := fx.driver.Exec(fx.ctx(), spec, runtime.Command{Args: []string{"sh"}, TTY: true, Stdin: r,
				Stdout: &out, Size: runtime.TTYSize{Rows: 33, Columns: 77}, Resize: sizes})
			if code != 5 || err != nil {
				fx.Errorf("exit code %d, %v, %q", code, err, out.String())
			}
		})
		typed := func(line, want string) {
			fx.Helper()
			if _, err := fmt.Fprintln(w, line); err != nil {
				fx.Fatal(err)
			}
			waitfor.Until(fx.T, "the terminal shows "+want, func() bool { return strings.Contains(out.String(), want) })
		}
		typed("stty size", "33 77\r\n")
		sizes <- runtime.TTYSize{Rows: 11, Columns: 22}
		typed("until stty size | grep 11; do sleep 0.01; done", "11 22\r\n")
		typed("tty; echo $TERM", "/dev/pts/")
		typed("echo $TERM", "xterm\r\n")
		typed("cat", "cat")
		typed("moo", "moo\r\n")
		waitfor.Until(fx.T, "cat echoes the line", func() bool { return strings.Count(out.String(), "moo\r\n") == 2 })
		if _, err := w.Write([]byte("\x03")); err != nil { // ^C goes to the foreground process
			fx.Fatal(err)
		}
		// a shell discards input typed before it handles the signal
		for n := 0; !strings.Contains(out.String(), "alive-2"); n++ {
			typed("echo alive-$((1+1)) "+strings.Repeat("x", n), "\r\n")
			if n > 1000 {
				fx.Fatalf("^C did not interrupt the foreground process: %q", out.String())
			}
			<-time.After(10 * time.Millisecond) // real time: the shell handles the signal
		}
		if _, err := fmt.Fprintln(w, "exit 5"); err != nil {
			fx.Fatal(err)
		}
		wg.Wait()
	})
}

// TestExecKilledOnDisconnect checks that a command and all its descendants, even detached ones, are killed when its
// user disconnects.
func TestExecKilledOnDisconnect(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec("echo up; exec sleep 1000")
		spec.Labels[runtime.LabelNode] = "node-1"
		fx.start(spec)
		fx.waitForOutput("up")
		ctx, cancel := context.WithCancel(fx.ctx())
		var out lockedBuffer
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := fx.driver.Exec(ctx, spec, runtime.Command{
				Args: []string{"sh", "-c",
					"setsid sleep 2000 & (sleep 2000 &) ; trap '' TERM HUP; echo $$ ready; sleep 2000"}, Stdout: &out,
				Stderr: &out,
			})
			if !errors.Is(err, context.Canceled) {
				fx.Error(err)
			}
		})
		waitfor.Until(fx.T, "the command is running", func() bool { return strings.Contains(out.String(), "ready") })
		mark := runtime.CommandMark + "node-1/"
		waitfor.Until(fx.T, "its children are running", func() bool { return len(markedWith(mark)) >= 4 })
		cancel()
		wg.Wait()
		if leftovers := markedWith(mark); len(leftovers) > 0 {
			fx.Errorf("processes %v are left", leftovers)
		}
		if code, _, _, err := fx.execIn(spec, "", "true"); code != 0 || err != nil {
			fx.Errorf("the task no longer runs commands: %d, %v", code, err)
		}
	})
}

// TestExecKilledWithTask checks that a task's commands are killed when the task exits.
func TestExecKilledWithTask(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec("echo up; exec sleep 1000")
		fx.start(spec)
		fx.waitForOutput("up")
		var out lockedBuffer
		var wg sync.WaitGroup
		wg.Go(func() {
			code, err := fx.driver.Exec(fx.ctx(), spec,
				runtime.Command{Args: []string{"sh", "-c", "echo ready; sleep 1000"}, Stdout: &out, Stderr: &out})
			if code != 137 && !errors.Is(err, runtime.ErrNotRunning) {
				fx.Errorf("exit code %d, %v, %q", code, err, out.String())
			}
		})
		waitfor.Until(fx.T, "the command is running", func() bool { return strings.Contains(out.String(), "ready") })
		if err := fx.driver.Signal(fx.ctx(), spec.ID, syscall.SIGKILL); err != nil {
			fx.Fatal(err)
		}
		wg.Wait()
		fx.wait(spec.ID)
		if _, _, _, err := fx.execIn(spec, "", "true"); err == nil {
			fx.Error("a command ran in a task that has exited")
		}
	})
}

func TestStats(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec("echo up; while :; do :; done")
		spec.Limits = runtime.Limits{CPUShares: 512, MemoryMB: 64}
		fx.start(spec)
		fx.waitForOutput("up")
		var u runtime.Usage
		waitfor.Until(fx.T, "the task has used CPU time", func() bool {
			var err error
			if u, err = fx.driver.Stats(fx.ctx(), spec.ID); err != nil {
				fx.Fatal(err)
			}
			return u.CPUNanos > uint64(50*time.Millisecond)
		})
		if u.MemoryBytes == 0 || u.MemoryBytes > 64<<20 || u.Pids == 0 || u.Pids > 5 {
			fx.Errorf("%+v", u)
		}
		if fx.driver.groups.version != CgroupsNone && u.MemoryLimit != 64<<20 {
			fx.Errorf("limit %d", u.MemoryLimit)
		}
		if plain := processUsage(fx.load(spec.ID).rec.PID); plain.CPUNanos == 0 || plain.MemoryBytes == 0 ||
			plain.Pids != 1 {
			fx.Errorf("usage from /proc: %+v", plain)
		}
		fx.remove(spec.ID)
		if _, err := fx.driver.Stats(fx.ctx(), spec.ID); !errors.Is(err, runtime.ErrNotFound) {
			fx.Error(err)
		}
	})
}

func (fx *fixture) load(id runtime.TaskID) *task {
	fx.Helper()
	name, err := taskName(id)
	if err != nil {
		fx.Fatal(err)
	}
	t, err := fx.driver.load(name)
	if err != nil {
		fx.Fatal(err)
	}
	return t
}

// markedWith returns the processes with an environment entry that starts with mark.
func markedWith(mark string) []int {
	var pids []int
	for _, pid := range proc.All() {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
		if err == nil && strings.Contains("\x00"+string(data), "\x00"+mark) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// lockedBuffer is a buffer that is safe for concurrent use.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
