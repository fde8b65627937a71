package containerd

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
)

// execIn runs a command in a task's container and returns its output.
func execIn(t *testing.T, d *Driver, spec runtime.TaskSpec, stdin string, args ...string) (code int, out, errOut string,
	err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	var stdout, stderr safeBuffer
	code, err = d.Exec(ctx, spec, runtime.Command{Args: args, Stdin: io.NopCloser(strings.NewReader(stdin)),
		Stdout: &stdout, Stderr: &stderr})
	return code, stdout.String(), stderr.String(), err
}

func testCommands(t *testing.T, h *host) {
	d := h.driver(t, "n-command")
	spec := h.task(t, d, "sleep")
	spec.Env = map[string]string{"GREETING": "moo"}
	start(t, d, spec)
	if code, out, errOut, err := execIn(t, d, spec, "moo", "/bin/probe", "echo", "3"); code != 3 || out != "moo" ||
		errOut != "done\n" || err != nil {
		t.Errorf("exit code %d, %q, %q, %v", code, out, errOut, err)
	}
	if _, out, _, err := execIn(t, d, spec, "", "/bin/probe", "env"); !strings.Contains(out, "GREETING=moo\n") ||
		!strings.Contains(out, "FROM=image\n") || err != nil {
		t.Errorf("environment %q, %v", out, err)
	}
	large := strings.Repeat("x", 1_000_000)
	if _, out, _, err := execIn(t, d, spec, large, "/bin/probe", "echo", "0"); out != large || err != nil {
		t.Errorf("%d bytes of %d, %v", len(out), len(large), err)
	}
	if code, _, _, err := execIn(t, d, spec, "", "no-such-program"); code != 127 ||
		!errors.Is(err, runtime.ErrNoCommand) {
		t.Errorf("no such program: exit code %d, %v", code, err)
	}
	if code, _, _, err := execIn(t, d, spec, "", "/etc/hosts"); code != 126 || !errors.Is(err, runtime.ErrBadCommand) {
		t.Errorf("not executable: exit code %d, %v", code, err)
	}
	if _, _, _, err := execIn(t, d, runtime.TaskSpec{ID: runtime.TaskID{AllocID: "none", Task: "none"}}, "",
		"true"); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("no such container: %v", err)
	}
	if leftovers, _ := filepath.Glob(filepath.Join(d.fifoDir(d.Daemon() != nil), "*")); len(leftovers) > 0 {
		t.Errorf("FIFOs remain: %v", leftovers)
	}
}

func testTerminal(t *testing.T, h *host) {
	d := h.driver(t, "n-terminal")
	spec := h.task(t, d, "sleep")
	start(t, d, spec)
	r, w := io.Pipe()
	var out safeBuffer
	sizes := make(chan runtime.TTYSize, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		code, err := d.Exec(t.Context(), spec, runtime.Command{Args: []string{"/bin/probe", "sizes"}, TTY: true,
			Stdin: r, Stdout: &out, Stderr: &out, Size: runtime.TTYSize{Rows: 33, Columns: 77}, Resize: sizes})
		if code != 4 || err != nil {
			t.Errorf("exit code %d, %v", code, err)
		}
	})
	waitfor.Until(t, "the command prints the initial size", func() bool {
		return strings.Contains(out.String(), "size 33 77 xterm\r\n")
	})
	sizes <- runtime.TTYSize{Rows: 11, Columns: 22}
	waitfor.Until(t, "the command prints the new size", func() bool {
		return strings.Contains(out.String(), "size 11 22 xterm\r\n")
	})
	if _, err := w.Write([]byte("moo\r")); err != nil {
		t.Fatal(err)
	}
	wg.Wait()
	if !strings.HasSuffix(out.String(), "read moo\r\n") {
		t.Errorf("%q", out.String())
	}
}

// testAbandonedCommand checks that a command and its descendants are killed when its user disconnects or its agent is
// killed.
func testAbandonedCommand(t *testing.T, h *host) {
	d := h.driver(t, "n-abandoned")
	spec := h.task(t, d, "sleep")
	checkCanceledCommands(t, d, spec, start(t, d, spec).PID)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		var out safeBuffer
		_, err := d.Exec(ctx, spec, runtime.Command{Args: []string{"/bin/probe", "hide"}, Stdout: &out, Stderr: &out})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	mark := runtime.CommandMark + d.cfg.NodeID + "/"
	waitfor.Until(t, "the command is running", func() bool { return countMarked(mark) == 2 })
	cancel()
	wg.Wait()
	if n := countMarked(mark); n != 0 {
		t.Errorf("%d processes are left", n)
	}
	// The user may also disconnect while the command is starting.
	for timeout := time.Duration(0); timeout < 200*time.Millisecond; timeout += 50 * time.Millisecond {
		shortCtx, cancelShort := context.WithTimeout(t.Context(), timeout)
		_, err := d.Exec(shortCtx, spec, runtime.Command{Args: []string{"/bin/probe", "hide"}, Stdout: io.Discard,
			Stderr: io.Discard})
		cancelShort()
		if n := countMarked(mark); n != 0 || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("disconnected after %s: %d processes remain, %v", timeout, n, err)
		}
	}
	wg.Go(func() {
		_, _ = d.Exec(t.Context(), spec, runtime.Command{Args: []string{"/bin/probe", "hide"}, Stdout: io.Discard,
			Stderr: io.Discard})
	})
	waitfor.Until(t, "the command is running", func() bool { return countMarked(mark) == 2 })
	next := h.driver(t, "n-abandoned") // the restarted agent
	wg.Wait()
	if n := countMarked(mark); n != 0 {
		t.Errorf("%d processes of the earlier agent's command remain", n)
	}
	if found, err := next.List(t.Context()); err != nil || len(found) != 1 || !found[0].Running {
		t.Errorf("the task is no longer running: %+v, %v", found, err)
	}
}

// countMarked counts the processes with an environment entry that starts with mark.
func countMarked(mark string) int {
	n := 0
	paths, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, p := range paths {
		if b, err := os.ReadFile(p); err == nil && strings.Contains("\x00"+string(b), "\x00"+mark) {
			n++
		}
	}
	return n
}

func testStats(t *testing.T, h *host) {
	d := h.driver(t, "n-stats")
	spec := h.task(t, d, "sleep")
	start(t, d, spec)
	u, err := d.Stats(t.Context(), spec.ID)
	if err != nil {
		t.Fatal(err)
	}
	if u.CPUNanos == 0 || u.CPUNanos > uint64(time.Minute) || u.MemoryBytes == 0 || u.MemoryBytes > 64<<20 ||
		u.MemoryLimit != 64<<20 || u.Pids == 0 {
		t.Errorf("%+v", u)
	}
	if _, err := d.Stats(t.Context(), runtime.TaskID{AllocID: "none", Task: "none"}); !errors.Is(err,
		runtime.ErrNotFound) {
		t.Error(err)
	}
}

// safeBuffer is a buffer that is safe for concurrent use.
type safeBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *safeBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *safeBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// checkCanceledCommands checks that a canceled command leaves no running child, even one without its mark, and that it
// returns although a background process keeps writing.
func checkCanceledCommands(t *testing.T, d *Driver, spec runtime.TaskSpec, firstPID int) {
	for _, mode := range []string{"run", "detach"} {
		ctx, cancel := context.WithCancel(t.Context())
		var out safeBuffer
		var returned atomic.Bool
		go func() { // ends with the command
			defer returned.Store(true)
			args := []string{"/bin/probe", mode, "babble"}
			_, _ = d.Exec(ctx, spec, runtime.Command{Args: args, Stdout: &out, Stderr: &out})
		}()

		waitfor.Until(t, "the child writes", func() bool { return len(out.String()) > 200 || returned.Load() })
		cancel()
		waitfor.Until(t, "the command returns", returned.Load)
		if mode == "run" {
			waitfor.Until(t, "the child has exited", func() bool {
				return !slices.ContainsFunc(proc.Children(firstPID), func(pid int) bool {
					st, err := proc.ReadStat(pid)
					return err == nil && !st.Exited
				})
			})
		}
	}
}
