package runtime_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/internal/logindex"
	"github.com/drover-io/drover/runtime/tasklog"
)

// readLines reads the log of task a to its end.
func (h *harness) readLines(from tasklog.Offsets, budget int) tasklog.Batch {
	h.t.Helper()
	all := tasklog.Batch{Next: from}
	for {
		b, err := h.runner.ReadTaskLog(allocID, "a", all.Next, budget)
		if err != nil {
			h.t.Fatal(err)
		}
		all.Lines, all.Next = append(all.Lines, b.Lines...), b.Next
		all.Skipped[tasklog.Stdout] += b.Skipped[tasklog.Stdout]
		if len(b.Lines) == 0 {
			return all
		}
	}
}

const stampSize = 100

// writeStamp writes a line that holds the current time.
func (h *harness) writeStamp(kind runtime.LogKind) {
	h.write("a", kind, fmt.Sprintf("%*d\n", stampSize-1, time.Now().UnixNano()))
}

// wantStamps checks that there are n lines, in order and with the times that they hold.
func wantStamps(t *testing.T, lines []tasklog.Line, n int) {
	t.Helper()
	if len(lines) != n {
		t.Errorf("got %d lines, want %d", len(lines), n)
	}
	var previous, written int64
	for i, l := range lines {
		_, err := fmt.Sscan(string(l.Text), &written)
		off := time.Duration(l.Time - written)
		if err != nil || written <= previous || off.Abs() > 400*time.Millisecond || l.Approximate {
			t.Fatalf("line %d is %q after %d, off by %s, approximate: %t", i, l.Text, previous, off, l.Approximate)
		}
		previous = written
	}
}

func TestLinesKeepOrderAndTime(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(batch(task("a", conf{"run_for": "1h"})))
		for i, ms := range []time.Duration{1, 60, 60, 60, 300_000, 410, 60, 3000, 60} {
			h.sleep(ms * time.Millisecond)
			h.writeStamp([]runtime.LogKind{runtime.Stderr, runtime.Stdout}[i%2])
		}
		h.exit("a", runtime.Exit{})
		h.sleep(time.Minute)

		for _, budget := range []int{1, 250, 1 << 20} {
			got := h.readLines(tasklog.Offsets{}, budget)
			wantStamps(t, got.Lines, 9)
			if logs := h.runner.TaskLogs(); len(logs) != 1 || !logs[0].Finished || logs[0].Sizes != got.Next {
				t.Errorf("listed %+v, want one finished log that ends at %v", logs, got.Next)
			}
			h.reopen()
		}
	})
}

func TestTimesAndOffsetsSurviveTrimming(t *testing.T) {
	for _, holes := range []bool{true, false} {
		withHarness(t, func(t *testing.T, h *harness) {
			const lines = 400
			h.run(service(task("a", nil)))
			for range lines {
				h.writeStamp(runtime.Stdout)
				h.sleep(100 * time.Millisecond)
			}
			if err := h.runner.TrimStdout(allocID, "a", 8<<10, holes); holes && err != nil {
				t.Fatal(err)
			}
			h.reopen()

			got := h.readLines(tasklog.Offsets{}, 1000)
			skipped := got.Skipped[tasklog.Stdout]
			wantStamps(t, got.Lines, lines-int(skipped/stampSize))
			info, err := os.Stat(filepath.Join(h.dir, "allocs", allocID, ".marks/.a.stdout"))
			if err != nil || skipped == 0 || info.Size() != int64(24*len(got.Lines)) {
				t.Errorf("holes %t: skipped %d bytes, the index is %+v, %v", holes, skipped, info, err)
			}

			l, err := h.runner.OpenLog(allocID, "a", runtime.Stdout)
			if err != nil {
				t.Fatal(err)
			}
			at, err := l.Since(time.Unix(0, got.Lines[1].Time))
			if first, _ := collect(t, l, at); err != nil || first != skipped+stampSize {
				t.Errorf("holes %t: the second line is at %d, %v; want %d", holes, first, err, skipped+stampSize)
			}
		})
	}
}

func TestLineBoundaries(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		var cursor tasklog.Offsets
		step := func(write, want string) {
			t.Helper()
			h.write("a", runtime.Stdout, write)
			h.sleep(time.Second)
			b, got := h.readLines(cursor, 1), ""
			for _, l := range b.Lines {
				got += fmt.Sprintf("[%.9s]", l.Text)
			}
			cursor = b.Next
			if got != want {
				t.Errorf("after %.20q: got %s, want %s", write, got, want)
			}
		}

		step(strings.Repeat("x", 64<<10)+"rest\n\nhalf", "[xxxxxxxxx][rest][]")
		if err := h.runner.RestartAlloc(t.Context(), allocID, "a"); err != nil {
			t.Fatal(err)
		}
		step("next run\n", "[half][next run]")
		if err := os.Truncate(filepath.Join(h.dir, "allocs", allocID, "alloc/logs/a.stdout"), 0); err != nil {
			t.Fatal(err)
		}
		step("truncated\nlast", "[truncated]")
		h.stop(allocID)
		step("", "[last]")
	})
}

func TestOverwrittenLog(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		path := filepath.Join(h.dir, "allocs", allocID, "alloc/logs/a.stdout")
		var cursor tasklog.Offsets
		var previous string
		long := strings.Repeat("x", 5000)
		for i, text := range []string{
			"one", "two", "two", "longer", "x", long, "a" + long, "bb" + long, "down" + long,
			long + "a", long + "bb", long + "bb", long + "1" + long, long + "2" + long, "down" + long + "a",
			"down" + long + "bb",
		} {
			down := strings.HasPrefix(text, "down")
			if down {
				h.sleep(time.Second)
				h.kill()
			}
			err := os.WriteFile(path, []byte(text+"\n"), 0)
			if err := errors.Join(err, os.Chtimes(path, time.Time{}, time.Now())); err != nil {
				t.Fatal(err)
			}
			if down {
				h.open()
			}
			h.sleep(time.Second)

			b := h.readLines(cursor, 1)
			least := int64(min(i, 1))
			most := least + int64(max(0, len(text)-len(previous))) // growth that was taken for an append
			if got := b.Skipped[tasklog.Stdout]; got < least || got > most {
				t.Errorf("write %d left a gap of %d, want %d to %d", i, got, least, most)
			}
			if len(b.Lines) != 1 || string(b.Lines[0].Text) != text {
				t.Errorf("after %.9q: got %d lines up to %v", text, len(b.Lines), b.Next)
			}
			cursor, previous = b.Next, text
		}
	})
}

func TestOverwriteBetweenSampleAndRead(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		for range 4 {
			h.write("a", runtime.Stdout, strings.Repeat("x", 2999)+"\n")
			h.sleep(time.Second)
		}

		text := strings.Repeat("y", 12_100)
		path := filepath.Join(h.dir, "allocs", allocID, "alloc/logs/a.stdout")
		if err := os.WriteFile(path, []byte(text+"\n"), 0); err != nil {
			t.Fatal(err)
		}

		b := h.readLines(tasklog.Offsets{9000}, 1)
		if len(b.Lines) != 1 || string(b.Lines[0].Text) != text || b.Skipped[tasklog.Stdout] != 3001 {
			t.Errorf("got %d lines up to %v, and skipped %v", len(b.Lines), b.Next, b.Skipped)
		}
	})
}

func TestNewModificationTimeIsNotAlwaysAnOverwrite(t *testing.T) {
	for name, change := range map[string]func(h *harness, path string) error{
		"touch":   func(_ *harness, path string) error { return os.Chtimes(path, time.Now(), time.Now()) },
		"hole":    func(h *harness, _ string) error { return h.runner.TrimStdout(allocID, "a", 100, true) },
		"rewrite": func(h *harness, _ string) error { _ = h.runner.TrimStdout(allocID, "a", 100, false); return nil },
	} {
		withHarness(t, func(t *testing.T, h *harness) {
			h.run(service(task("a", nil)))
			h.write("a", runtime.Stdout, strings.Repeat("line\n", 2500))
			h.sleep(time.Second)
			cursor := h.readLines(tasklog.Offsets{}, 1<<20).Next

			if err := change(h, filepath.Join(h.dir, "allocs", allocID, "alloc/logs/a.stdout")); err != nil {
				t.Fatal(err)
			}
			h.sleep(time.Second)
			h.write("a", runtime.Stdout, "next\n")
			h.sleep(time.Second)

			if b := h.readLines(cursor, 1<<20); len(b.Lines) != 1 || b.Skipped[tasklog.Stdout] != 0 {
				t.Errorf("%s: got %d lines, and skipped %v", name, len(b.Lines), b.Skipped)
			}
		})
	}
}

// A reader lists the logs and then reads up to the listed size, which must not be that of replaced output.
func TestListedSizeOfRepeatedlyOverwrittenLog(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		path := filepath.Join(h.dir, "allocs", allocID, "alloc/logs/a.stdout")
		var cursor tasklog.Offsets
		for i := range 6 {
			text := strings.Repeat(fmt.Sprint(i), 5000+i)
			if err := os.WriteFile(path, []byte(text+"\n"), 0); err != nil {
				t.Fatal(err)
			}
			h.sleep(time.Second)

			b, err := h.runner.ReadTaskLogUntil(allocID, "a", cursor, h.runner.TaskLogs()[0].Sizes, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			if firstOverwrite := i == 1; !firstOverwrite && (len(b.Lines) != 1 || string(b.Lines[0].Text) != text) {
				t.Errorf("write %d: got %d lines up to %v", i, len(b.Lines), b.Next)
			}
			cursor = b.Next
		}
	})
}

func TestTouchingAnAppendedLogIsNoOverwrite(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		for range 2 {
			h.write("a", runtime.Stdout, "line\n")
			h.sleep(time.Second)
		}
		cursor := h.readLines(tasklog.Offsets{}, 1<<20).Next

		path := filepath.Join(h.dir, "allocs", allocID, "alloc/logs/a.stdout")
		if err := os.Chtimes(path, time.Time{}, time.Now()); err != nil { // as after touch -m, or a touch and a read
			t.Fatal(err)
		}
		h.sleep(time.Second)

		if b := h.readLines(cursor, 1<<20); len(b.Lines) != 0 || b.Next != cursor {
			t.Errorf("got %d lines again, and skipped %v", len(b.Lines), b.Skipped)
		}
	})
}

func TestTruncationOfUnseenOutputLeavesAGap(t *testing.T) {
	probe, err := os.Create(filepath.Join(t.TempDir(), "probe"))
	if err != nil {
		t.Fatal(err)
	}
	defer probe.Close()
	if logindex.SetSentinel(probe) == 0 {
		t.Skip("the file system does not report extents")
	}

	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		path := filepath.Join(h.dir, "allocs", allocID, "alloc/logs/a.stdout")

		var cursor tasklog.Offsets
		for i, agentDown := range []bool{false, false, true} {
			if agentDown {
				h.kill()
			}
			h.write("a", runtime.Stdout, "lost\n")
			if err := os.WriteFile(path, []byte(strings.Repeat("kept\n", i+1)), 0); err != nil {
				t.Fatal(err)
			}
			if agentDown {
				h.open()
			}
			h.sleep(2 * time.Second)

			b := h.readLines(cursor, 1<<20)
			if len(b.Lines) != i+1 || b.Skipped[tasklog.Stdout] != 1 {
				t.Errorf("write %d: got %d lines and the gaps %v, want %d and 1", i, len(b.Lines), b.Skipped, i+1)
			}
			cursor = b.Next
		}
	})
}

func TestFailedWriteIsNoTruncation(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		for range 3 {
			h.write("a", runtime.Stdout, strings.Repeat("x", 2999)+"\n")
			h.sleep(time.Second)
		}
		cursor := h.readLines(tasklog.Offsets{}, 1<<20).Next

		// After a failed write, ext4 truncates the file to its size.
		if err := os.Truncate(filepath.Join(h.dir, "allocs", allocID, "alloc/logs/a.stdout"), 9000); err != nil {
			t.Fatal(err)
		}
		h.write("a", runtime.Stdout, "next\n")
		h.sleep(time.Second)

		if b := h.readLines(cursor, 1<<20); len(b.Lines) != 1 || b.Skipped[tasklog.Stdout] != 0 {
			t.Errorf("got %d lines and the gaps %v, want 1 line and no gap", len(b.Lines), b.Skipped)
		}
	})
}

// The first line after a silence is noticed without a reader and gets an exact time, whether or not logs are watched.
func TestLinesAfterSilence(t *testing.T) {
	for _, watch := range []bool{true, false} {
		withHarness(t, func(t *testing.T, h *harness) {
			h.configure = func(c *runtime.Config) { c.WatchLogs = watch }
			h.reopen()
			h.run(service(task("a", nil)))
			h.sleep(time.Second)

			silences := []time.Duration{0, 0, 4600, 5010, 7030, 33333, 64900, 200000}
			for i, ms := range silences {
				h.sleep(ms * time.Millisecond)
				h.writeStamp([]runtime.LogKind{runtime.Stdout, runtime.Stderr}[i%2])
				h.sleep(401 * time.Millisecond)
				if got := h.runner.TaskLogs()[0].Sizes; got[0]+got[1] != int64(i+1)*stampSize {
					t.Fatalf("watch=%t: the sizes after line %d are %v", watch, i, got)
				}
			}

			wantStamps(t, h.readLines(tasklog.Offsets{}, 1<<20).Lines, len(silences))
		})
	}
}

// Replacing the directory causes no event for the watched files.
func TestUnreportedOutputIsFoundLater(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		h.sleep(time.Second)
		h.write("a", runtime.Stdout, "")
		h.write("a", runtime.Stderr, "")
		h.sleep(10 * time.Second)

		dir := filepath.Join(h.dir, "allocs", allocID)
		err := errors.Join(os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")),
			os.Remove(dir+"/.a.stdout"), os.Link(dir+"/alloc/logs/a.stdout", dir+"/.a.stdout"))
		if err != nil {
			t.Fatal(err)
		}
		h.writeStamp(runtime.Stdout)
		for _, want := range []int64{0, stampSize} {
			h.sleep(40 * time.Second)
			if got := h.runner.TaskLogs()[0].Sizes[tasklog.Stdout]; got != want {
				t.Errorf("size = %d, want %d", got, want)
			}
		}
	})
}
