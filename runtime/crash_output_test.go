package runtime_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// wantCrash compares a task's crash tail, ignoring its time.
func (h *harness) wantCrash(name string, want *state.CrashTail) {
	h.t.Helper()
	got := h.view(allocID).Tasks[name].Crash
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(state.CrashTail{}, "Time")); diff != "" {
		h.t.Fatalf("crash tail of task %s (-want +got):\n%s", name, diff)
	}
	if got != nil && got.Time == 0 {
		h.t.Error("the crash tail has no time")
	}
}

// write appends to a task's log file, as the task would.
func (h *harness) write(name string, kind runtime.LogKind, text string) {
	h.t.Helper()
	f, err := os.OpenFile(filepath.Join(h.dir, "allocs", allocID, "alloc/logs", name+"."+string(kind)),
		os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(text)
	}
	if err != nil {
		h.t.Fatal(err)
	}
	_ = f.Close()
}

func (h *harness) exit(name string, x runtime.Exit) {
	h.t.Helper()
	if err := h.machine.Exit(runtime.TaskID{AllocID: allocID, Task: name}, x); err != nil {
		h.t.Fatal(err)
	}
	synctest.Wait()
}

// TestCrashTail checks that a failed run records its exit and only its own last output. A run that succeeds or is
// stopped keeps the previous crash tail.
func TestCrashTail(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		as := service(task("a", conf{"stdout": "begun"}), task("b", nil))
		as.Job.TaskGroups[1].Tasks[0].RestartPolicy = state.RestartPolicy{Attempts: 9, Interval: time.Hour,
			Delay: time.Second, Mode: state.RestartModeFail}
		h.run(as)
		h.wantCrash("a", nil)
		h.write("a", runtime.Stderr, "\x1b[31mwarning\x1b[0m\r\n\n10%\r20%\nno \xffluck\n")
		h.exit("a", runtime.Exit{Code: 3})
		first := &state.CrashTail{Reason: "exit code 3", ExitCode: 3, Stderr: []string{"warning", "20%",
			"no \ufffdluck"}, Stdout: []string{"begun"}}
		h.wantCrash("a", first)
		h.wantCrash("b", nil)

		h.sleep(5 * time.Second)
		h.wantRunning(2)
		h.wantCrash("a", first)
		h.exit("a", runtime.Exit{})
		h.wantCrash("a", first)

		h.sleep(5 * time.Second)
		h.write("a", runtime.Stdout, strings.Repeat("line\n", 5000)+"the end")
		h.exit("a", runtime.Exit{Code: 137, Signal: 9, OOM: true})
		lines := append(slices.Repeat([]string{"line"}, state.MaxCrashLines-1), "the end")
		oom := &state.CrashTail{Reason: "exit code 137: out of memory, killed at its memory limit", ExitCode: 137,
			Signal: 9, OOM: true, Stdout: lines}
		h.wantCrash("a", oom)

		h.sleep(5 * time.Second)
		h.stop(allocID)
		h.wantStatus(allocID, state.ClientComplete)
		h.wantCrash("a", oom)
		h.wantCrash("b", nil)
	})
}

// TestCrashTailWhileAgentIsDown checks a failure that happens while the agent is down, after one run with other output
// and one with none.
func TestCrashTailWhileAgentIsDown(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		as := batch(task("a", nil))
		as.Job.TaskGroups[1].Tasks[0].RestartPolicy = state.RestartPolicy{Attempts: 2, Interval: time.Hour,
			Delay: time.Second, Mode: state.RestartModeFail}
		h.run(as)
		h.write("a", runtime.Stderr, "of the first run\n")
		h.exit("a", runtime.Exit{Code: 1})
		h.sleep(5 * time.Second)
		h.exit("a", runtime.Exit{Code: 2})
		h.wantCrash("a", &state.CrashTail{Reason: "exit code 2", ExitCode: 2})
		h.sleep(5 * time.Second)
		h.kill()
		h.write("a", runtime.Stderr, "alone\n")
		h.exit("a", runtime.Exit{Code: 143, Signal: 15})
		h.open()
		h.sleep(time.Second)
		h.wantStatus(allocID, state.ClientFailed)
		want := &state.CrashTail{Reason: "exit code 143, signal SIGTERM", ExitCode: 143, Signal: 15,
			Stderr: []string{"alone"}}
		h.wantCrash("a", want)
		h.reopen()
		h.wantCrash("a", want)
	})
}

// laggingDriver is a driver whose task output arrives with a delay.
type laggingDriver struct{ *fake.Driver }

func (laggingDriver) OutputLag() time.Duration { return time.Second }

// TestCrashTailWaitsForOutput checks that the crash tail includes output that arrives after the exit.
func TestCrashTailWaitsForOutput(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		h.configure = func(c *runtime.Config) { c.Drivers = map[string]runtime.Driver{"fake": laggingDriver{h.driver}} }
		h.open()
		defer func() { h.stopRunner() }()
		h.run(batch(task("a", nil)))
		begin := time.Now()
		h.exit("a", runtime.Exit{Code: 1})
		h.write("a", runtime.Stderr, "late,\n")
		h.sleep(150 * time.Millisecond)
		h.write("a", runtime.Stderr, "later\n")
		for h.view(allocID).Tasks["a"].Crash == nil {
			h.sleep(10 * time.Millisecond)
		}
		if took := time.Since(begin); took > time.Second {
			t.Errorf("the crash tail took %s", took)
		}
		h.wantCrash("a", &state.CrashTail{Reason: "exit code 1", ExitCode: 1, Stderr: []string{"late,", "later"}})
	})
}

func TestLastLines(t *testing.T) {
	dir := t.TempDir()
	long := strings.Repeat("x", 20_000)
	for name, tc := range map[string]struct {
		content string
		from    int64
		want    []string
	}{
		"empty":               {"", 0, nil},
		"no end of line":      {"a\nb", 0, []string{"a", "b"}},
		"from the middle":     {"a\nb\n", 2, []string{"b"}},
		"offset past the end": {"a\nb\n", 99, []string{"a", "b"}},
		"only blank lines":    {"\n \r\n\t\n", 0, nil},
		"overlong line":       {long, 0, []string{long[:8<<10]}},
		"partial first line":  {long + "\nb\n", 0, []string{"b"}},
		"progress output":     {"1 %\r2 %\r3 %\r\n", 0, []string{"3 %"}},
	} {
		if err := os.WriteFile(filepath.Join(dir, "out"), []byte(tc.content), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := runtime.LastLines(dir, "out", tc.from)
		if err != nil || !slices.Equal(got, tc.want) {
			t.Errorf("%s: %.100q, %v", name, got, err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "out"), []byte(strings.Repeat("0123456\n", 32<<10)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := runtime.TrimFile(dir, "out", 64<<10, 32<<10, true); err != nil {
		t.Fatal(err)
	}
	if got, err := runtime.LastLines(dir, "out", 0); err != nil || len(got) < 1000 ||
		slices.ContainsFunc(got, func(s string) bool { return s != "0123456" }) {
		t.Errorf("trimmed file: %d lines, %v", len(got), err)
	}
	if got, err := runtime.LastLines(dir, "none", 0); got != nil || err != nil {
		t.Errorf("missing file: %q, %v", got, err)
	}
	if err := os.Symlink("/etc/passwd", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	if got, err := runtime.LastLines(dir, "link", 0); got != nil || err == nil {
		t.Errorf("followed a symbolic link: %q", got)
	}
}

// TestReportOfALargeAllocation checks that an allocation's status fits in a report regardless of the size of its events
// and output.
func TestReportOfALargeAllocation(t *testing.T) {
	large := func(message string) state.AllocReport {
		r := state.AllocReport{ID: allocID, Status: state.ClientFailed, Description: strings.Repeat(message, 100),
			Tasks: map[string]state.TaskState{}}
		for i := range 20 {
			ts := state.TaskState{State: state.TaskDead, Failed: true,
				Crash: (&state.CrashTail{Stderr: slices.Repeat([]string{message}, 50)}).Bound()}
			for range state.MaxTaskEvents {
				ts.Events = append(ts.Events, state.TaskEvent{Type: runtime.EventDriverFailure, Message: message})
			}
			r.Tasks[fmt.Sprint("task-", i)] = ts
		}
		return r
	}
	for name, message := range map[string]string{"plain": strings.Repeat("x", 1000), "markup": strings.Repeat("<",
		1000), "few": "no"} {
		in := large(message)
		got, size, limit := runtime.ShrinkReport(in)
		if size > limit || got.Status != in.Status || len(got.Tasks) != 20 || !got.Tasks["task-7"].Failed ||
			len(got.Tasks["task-7"].Events) < 3 {
			t.Errorf("%s: %d bytes, at most %d; %d tasks, %+v", name, size, limit, len(got.Tasks), got.Tasks["task-7"])
		}
		if whole := cmp.Equal(got, in); whole != (name == "few") {
			t.Errorf("%s: unchanged = %v", name, whole)
		}
	}
}

func TestOOMKillNamesTheLimit(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		limited := task("a", nil)
		limited.Resources.MemoryMB = 64
		h.run(withHealth(limited))

		h.exit("a", runtime.Exit{Code: 137, OOM: true})
		h.wantCrash("a", &state.CrashTail{ExitCode: 137, OOM: true,
			Reason: "exit code 137: out of memory, killed at its memory limit of 64 MiB"})
	})
}
