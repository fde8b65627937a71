package logs

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime/tasklog"
	"github.com/drover-io/drover/state"
)

// write adds the lines with the given numbers, of 1 KiB each, to a store of 1 MiB.
func write(t *testing.T, d *files, namespace, alloc string, from, to int64) *file {
	t.Helper()
	var lines []tasklog.CopiedLine
	for i := from; i < to; i++ {
		lines = append(lines, tasklog.NewCopiedLine(tasklog.Line{Text: make([]byte, 1023), End: (i + 1) << 10}, i<<10))
	}
	loadErr := d.load()
	f := d.open(keyOf(alloc, "t"), namespace, 7)
	addErr := d.add(f, api.LogCopy{Lines: tasklog.EncodeCopy(lines)})
	if err := errors.Join(loadErr, addErr, d.shrink(1<<20)); err != nil {
		t.Fatal(err)
	}
	return f
}

func read(t *testing.T, d *files, f *file) (numbers []int64) {
	t.Helper()
	c, err := readFile(d.path(f), tasklog.CopyWindow)
	if err != nil {
		t.Fatal(err)
	}
	for l := range tasklog.DecodeCopy(c.Lines) {
		numbers = append(numbers, l.Start>>10)
	}
	return numbers
}

func TestNoisyTasksDisplaceNobody(t *testing.T) {
	d := &files{dir: t.TempDir()}
	other, neighbor := write(t, d, "a", "other", 0, 200), write(t, d, "b", "neighbor", 0, 20)
	for i := range int64(20) {
		noisy := write(t, d, "b", fmt.Sprint("noisy", i%5), 100*i, 100*i+100)
		if got := read(t, d, noisy); !slices.Contains(got, 100*i+99) {
			t.Fatalf("the newest line is missing from %v", got)
		}
	}
	if got := len(read(t, d, neighbor)); got != 20 {
		t.Errorf("a quiet task has %d of 20 lines", got)
	}

	for i := range 70 {
		write(t, d, "b", fmt.Sprint("small", i), 0, 1)
	}
	if got := len(read(t, d, other)); got != 200 {
		t.Errorf("another namespace has %d of 200 lines", got)
	}
	onDisk := &files{dir: d.dir}
	if err := onDisk.load(); err != nil || onDisk.cost != d.cost || d.cost > 1<<20 {
		t.Errorf("%d bytes are on disk and %d are counted (error: %v)", onDisk.cost, d.cost, err)
	}
}

func TestFileKeepsOneWindow(t *testing.T) {
	d := &files{dir: t.TempDir()}
	write(t, d, "a", "x", 0, 1)
	f := write(t, d, "a", "x", 1, 500)
	if got := read(t, d, f); len(got) != 256 || got[255] != 499 || f.size > tasklog.CopyWindow*3/2 {
		t.Errorf("%d bytes have the lines %v", f.size, got)
	}
}

func TestRestartAfterPartialWrite(t *testing.T) {
	d := &files{dir: t.TempDir()}
	write(t, d, "a", "x", 0, 1)
	f := write(t, d, "a", "x", 1, 2)

	// The state of the restarted server does not have the allocation yet.
	s := NewStore(d.dir, state.NewStore().Snapshot, nil)
	if err := errors.Join(os.Truncate(d.path(f), f.size-9), s.Collect(t.Context())); err != nil {
		t.Fatal(err)
	}
	if got := read(t, s.files, write(t, s.files, "a", "x", 2, 3)); !slices.Equal(got, []int64{0, 2}) {
		t.Errorf("got the lines %v", got)
	}
}

func TestLostOutputWaitsForTheStateToBeReplayed(t *testing.T) {
	s := NewStore(t.TempDir(), state.NewStore().Snapshot, nil)
	write(t, s.files, "a", "copied", 0, 1)
	for id, want := range map[string]bool{"copied": true, "other": false} {
		_, err := s.ReadLost(t.Context(), &api.StoreLogsRequest{After: &api.LogEnd{AllocID: id, Task: "t"}})
		if (err != nil) != want {
			t.Errorf("%s: got %v, want an error: %t", id, err, want)
		}
	}
}
