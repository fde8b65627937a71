package runtime_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// log opens the stderr of task a. Timestamps come from the log index, because the file system does not use virtual
// time.
func (h *harness) log() *runtime.LogReader {
	h.t.Helper()
	l, err := h.runner.OpenLog(allocID, "a", runtime.Stderr)
	if err != nil {
		h.t.Fatal(err)
	}
	return l
}

// readRange reads a log between two offsets.
func readRange(t *testing.T, l *runtime.LogReader, from, to int64) string {
	t.Helper()
	var b bytes.Buffer
	if err := l.ReadUntil(context.Background(), from, to, false,
		func(_ int64, p []byte) error { b.Write(p); return nil }); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// logSample is the size of the log at a point in time.
type logSample struct {
	at   time.Time
	size int64
}

// wantSince checks that Since omits nothing written after a time, and includes nothing written more than slack before
// it.
func (h *harness) wantSince(history []logSample, slack time.Duration) {
	h.t.Helper()
	l := h.log()
	for i, w := range history {
		got, err := l.Since(w.at)
		if err != nil || got > w.size {
			h.t.Fatalf("Since(%s) = %d, %v; want at most %d", w.at.Format(time.TimeOnly), got,
				err, w.size)
		}
		for _, old := range history[:i] {
			if w.at.Sub(old.at) > slack && got < old.size {
				h.t.Fatalf("Since(%s) = %d, which is output from before %s", w.at.Format(time.TimeOnly), got,
					old.at.Format(time.TimeOnly))
			}
		}
	}
}

// TestSince checks that the log index maps times to offsets, also after an agent restart and with a corrupt index file.
func TestSince(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		var history []logSample
		var size int64
		write := func(n int, pause time.Duration) {
			for range n {
				h.sleep(pause)
				history = append(history, logSample{time.Now(), size})
				line := fmt.Sprintln("line", len(history))
				h.write("a", runtime.Stderr, line)
				size += int64(len(line))
				h.sleep(10 * time.Millisecond)
			}
		}
		h.sleep(30 * time.Second)
		write(20, 3*time.Second)
		h.wantSince(history, time.Second)
		h.reopen()
		h.wantSince(history, time.Second)
		marks := filepath.Join(h.dir, "allocs", allocID, ".marks/.a.stderr")
		data, err := os.ReadFile(marks)
		if err != nil {
			t.Fatal(err)
		}
		for _, bad := range []string{string(data) + "12 x", string(data) + "99999999999999999999 1 1 0\n",
			string(data) + "1 -5 -5 0\n", strings.Repeat("x", 1<<20), ""} {
			h.kill()
			if err := os.WriteFile(marks, []byte(bad), 0o600); err != nil {
				t.Fatal(err)
			}
			h.open()
			h.sleep(time.Second)
			h.wantSince(history, time.Hour)
		}
		write(600, time.Second)
		h.wantSince(history[20:], time.Second)
		h.sleep(time.Second)
		if got, err := h.log().Since(time.Now()); err != nil || got != size {
			t.Errorf("Since(now) = %d, %v, want the end %d", got, err, size)
		}
	})
}

// TestPreviousRun checks the output of the previous run, including after many runs and after a run without output.
func TestPreviousRun(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		as := service(task("a", nil))
		as.Job.TaskGroups[1].Tasks[0].RestartPolicy = state.RestartPolicy{Attempts: 100, Interval: time.Hour,
			Delay: time.Second, Mode: state.RestartModeFail}
		h.run(as)
		if from, to, err := h.log().Previous(); !errors.Is(err, runtime.ErrNotFound) {
			t.Errorf("Previous in the first run = %d, %d, %v", from, to, err)
		}
		check := func(want string) {
			t.Helper()
			from, to, err := h.log().Previous()
			if got := readRange(t, h.log(), from, to); err != nil || got != want {
				t.Errorf("the previous run wrote %q, %v; want %q", got, err, want)
			}
		}
		for i := range 40 {
			text := fmt.Sprintln("of run", i)
			h.write("a", runtime.Stderr, text)
			h.exit("a", runtime.Exit{Code: 1})
			if i == 0 {
				h.sleep(time.Millisecond)
				check(text) // while waiting for the first restart
			}
			h.sleep(5 * time.Second)
			h.wantRunning(1)
			if i%8 == 0 {
				h.reopen()
				h.sleep(time.Second)
			}
			check(text)
		}
		h.exit("a", runtime.Exit{Code: 1}) // a run without output is skipped
		h.sleep(5 * time.Second)
		check("of run 39\n")
	})
}
