package logexport

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/runtime/tasklog"
)

// maxRemoved limits the removed tasks whose gaps are waiting to be marked. The others are only counted.
const maxRemoved = 1000

type taskKey struct{ allocID, name string }

// task is the progress of one task's log. Its exported fields are stored.
type task struct {
	tasklog.Info
	Cursor cursor

	removed bool   // its files are gone
	turn    uint64 // the task with the lowest value has waited longest
}

// cursor is a position in a task's log.
type cursor struct {
	Offsets tasklog.Offsets
	Time    int64 // of the preceding line
}

// backlog describes the output that was not delivered at some time.
type backlog struct {
	at     time.Time
	bytes  int64
	allocs map[string]bool // those that have such output, or may still write some
}

// unsent returns the number of bytes after the cursor.
func (t *task) unsent() (bytes tasklog.Offsets) {
	for stream, size := range t.Sizes {
		bytes[stream] = max(0, size-t.Cursor.Offsets[stream])
	}
	return bytes
}

func total(bytes tasklog.Offsets) int64 { return bytes[tasklog.Stdout] + bytes[tasklog.Stderr] }

// refresh updates the tasks and the backlog from the node's logs.
func (f *Forwarder) refresh() {
	for _, t := range f.tasks {
		t.removed = true
	}

	b := &backlog{at: time.Now(), allocs: map[string]bool{}}
	for _, info := range f.cfg.Source.TaskLogs() {
		key := taskKey{info.AllocID, info.Task}
		if f.tasks[key] == nil {
			f.tasks[key] = &task{turn: f.turns}
		}
		t := f.tasks[key]
		f.dirty = f.dirty || t.Sizes != info.Sizes
		t.Info, t.removed = info, false

		if unsent := total(t.unsent()); unsent > 0 || !t.Finished {
			b.bytes += unsent
			b.allocs[t.AllocID] = true
		}
	}
	f.backlog.Store(b)

	waiting := 0
	for key, t := range f.tasks {
		switch lost := total(t.unsent()); {
		case !t.removed:
		case lost > 0 && waiting < maxRemoved:
			waiting++
		default:
			f.cfg.LostBytes.Add(float64(lost))
			delete(f.tasks, key)
			f.dirty = true
		}
	}
}

func (f *Forwarder) load() error {
	data, err := os.ReadFile(f.cfg.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}

	var stored []task
	if err := json.Unmarshal(data, &stored); err != nil {
		return err
	}
	for _, t := range stored {
		f.tasks[taskKey{t.AllocID, t.Task}] = &t
	}
	return nil
}

func (f *Forwarder) save() error {
	if !f.dirty {
		return nil
	}

	data, err := json.Marshal(slices.Collect(maps.Values(f.tasks)))
	if err == nil {
		err = atomicfile.Write(f.cfg.File, data, atomicfile.Options{Sync: true})
	}
	f.dirty, f.savedAt = err != nil, time.Now()
	return err
}
