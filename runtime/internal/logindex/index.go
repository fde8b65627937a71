package logindex

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/runtime/tasklog"
)

const (
	// accuracy is the largest error of a mark that is not approximate.
	accuracy = time.Second
	// kernelTick is how far modification times can lag behind the clock.
	kernelTick = 20 * time.Millisecond
	// maxRuns is the number of runs whose start offsets are kept.
	maxRuns = 16
	// maxOffset is beyond any real offset. A larger one comes from a corrupt file.
	maxOffset = 1 << 56
)

// File is a sample of a log file.
type File struct {
	Size    int64
	ModTime int64 // Unix nanoseconds
}

// Run is the position at which a run of the task started to write.
type Run struct {
	Number int
	Start  tasklog.Offsets
}

// layout is the part of an index that rarely changes. It is saved as JSON.
type layout struct {
	Base     tasklog.Offsets
	Runs     []Run
	Restored int64    `json:",omitempty"` // the original time of the newest restored line
	Crashes  []*Crash `json:",omitempty"` // oldest first

	Heads, Tails [2]Checksum
	Truncated    tasklog.Offsets // see Index.Truncated
	Sentinels    [2]Sentinel
}

// Index holds the times of one task's output.
type Index struct {
	dir, task     string
	streams       [2]markList
	layout        layout
	layoutChanged bool
	sampledAt     time.Time // zero until the first sample

	checksumsChanged bool // since the layout was saved
}

// Open loads the index of a task from dir, given the present state of its logs. The index is usable even with an error;
// it then lacks what could not be read.
func Open(dir, task string, files [2]File, rebooted bool) (*Index, error) {
	x := &Index{dir: dir, task: task}
	err := x.loadLayout()
	if rebooted {
		x.layout.Heads, x.layout.Tails = [2]Checksum{}, [2]Checksum{} // they may describe lost output
	}
	for s := range x.streams {
		x.streams[s].path = x.path(tasklog.Stream(s).String())
		err = errors.Join(err, x.streams[s].load(), x.dropLostTail(s, files[s], rebooted))
	}
	return x, errors.Join(err, x.importText(files))
}

// path returns the path of an index file. Task names cannot start with a dot, so it is never that of a text index.
func (x *Index) path(suffix string) string { return filepath.Join(x.dir, "."+x.task+"."+suffix) }

func (x *Index) loadLayout() error {
	data, err := os.ReadFile(x.path("json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	var l layout
	if err := errs.First(err, json.Unmarshal(data, &l)); err != nil {
		return fmt.Errorf("read %s: %w", x.path("json"), err)
	}
	if min(l.Base[0], l.Base[1]) < 0 || max(l.Base[0], l.Base[1]) > maxOffset {
		return fmt.Errorf("read %s: invalid offsets %v", x.path("json"), l.Base)
	}
	l.Crashes = slices.DeleteFunc(l.Crashes, func(c *Crash) bool { return c == nil })
	x.layout = l
	return nil
}

// dropLostTail removes the marks of output that did not reach the disk before a power failure. Such a log is shorter
// than its index, like a truncated one. Its modification time may have reached the disk without the output.
func (x *Index) dropLostTail(s int, f File, rebooted bool) error {
	l, end := &x.streams[s], x.layout.Base[s]+f.Size
	if end >= l.last().End || !rebooted && f.ModTime > l.last().At {
		return nil
	}

	r := markReader{list: l}
	n := r.covering(end)
	l.keepFirst(n, r.at(n-1))
	return errs.First(r.close(), os.Truncate(l.path, int64(n)*markSize))
}

// importText adds the samples of an agent before feature level 5, up to the first invalid line. They were taken up to
// 10 s apart and thinned out, so their times are approximate.
func (x *Index) importText(files [2]File) error {
	f, err := os.Open(filepath.Join(x.dir, x.task))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()

	x.layoutChanged = true
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var at int64
		var sizes tasklog.Offsets
		var run int
		_, err := fmt.Sscan(lines.Text(), &at, &sizes[0], &sizes[1], &run)
		if err != nil || min(at, sizes[0], sizes[1]) < 0 || sizes[0] > files[0].Size || sizes[1] > files[1].Size {
			break
		}

		for s := range sizes {
			sizes[s] += x.layout.Base[s]
			x.add(s, Mark{End: sizes[s], At: min(at, files[s].ModTime), Approximate: true})
		}
		if run > 0 {
			x.StartRun(Run{Number: run, Start: sizes})
		}
	}
	return nil
}

// Sample records the state of the logs just before now, and reports whether they have grown. New output gets its
// file's modification time, which is exact for the last write, and which orders the streams if both have grown.
func (x *Index) Sample(now time.Time, files [2]File) (grown bool) {
	order := [2]int{0, 1}
	if files[1].ModTime < files[0].ModTime {
		order = [2]int{1, 0}
	}

	elapsed := now.Sub(x.sampledAt)
	for _, s := range order {
		if x.Growth(tasklog.Stream(s), files[s]) < 0 {
			x.Truncate(tasklog.Stream(s))
		}

		age := time.Duration(now.UnixNano() - files[s].ModTime)
		if age < 0 || age-kernelTick > elapsed {
			age = 0 // the clock was set, or the file system has a coarse clock or its own
		}
		m := Mark{End: x.layout.Base[s] + files[s].Size, At: now.Add(-age).UnixNano()}
		m.Approximate = elapsed-age > accuracy
		grown = x.add(s, m) || grown
	}

	x.sampledAt = now
	return grown
}

// Unchanged records that the files did not change between the last sample and a time.
func (x *Index) Unchanged(until time.Time) {
	if until.After(x.sampledAt) {
		x.sampledAt = until
	}
}

// add appends a mark if it covers new output, and reports whether it does.
func (x *Index) add(s int, m Mark) bool {
	if m.End <= x.Sizes()[s] {
		return false
	}

	newest := x.streams[0].last()
	if other := x.streams[1].last(); other.Order > newest.Order {
		newest = other
	}
	if newest.At-m.At <= int64(kernelTick) {
		m.At = max(m.At, newest.At) // times go back only if the clock does
	}
	m.Order = max(m.At, newest.Order+1)
	x.streams[s].add(m)
	return true
}

// Restore records that a line from a server's copy has been appended, and ends at l.End. A line that is late, because
// it follows newer output, gets the time of the last sample as an approximation.
func (x *Index) Restore(l tasklog.Line, late bool) {
	x.layout.Restored, x.layoutChanged = max(x.layout.Restored, l.Time), true
	if late {
		l.Time, l.Approximate = x.sampledAt.UnixNano(), true
	}
	x.add(int(l.Stream), Mark{End: l.End, At: l.Time, Approximate: l.Approximate})
}

// Sizes returns the offsets of the streams' ends at the last sample.
func (x *Index) Sizes() (sizes tasklog.Offsets) {
	for s := range sizes {
		sizes[s] = max(x.streams[s].last().End, x.layout.Base[s])
	}
	return sizes
}

// Base returns the offsets at which the log files start.
func (x *Index) Base() tasklog.Offsets { return x.layout.Base }

// Shift records that n bytes were cut from the start of a log file.
func (x *Index) Shift(s tasklog.Stream, n int64) {
	x.layout.Base[s] += n
	x.layout.Heads[s], x.layout.Tails[s] = Checksum{}, Checksum{}
	x.layoutChanged = true
}

// Runs returns the latest runs, oldest first. The slice is never modified.
func (x *Index) Runs() []Run { return x.layout.Runs }

// StartRun records the start of a run unless it is known. The run replaces a predecessor that wrote nothing.
func (x *Index) StartRun(run Run) {
	runs := x.layout.Runs
	switch n := len(runs); {
	case n > 0 && runs[n-1].Number == run.Number:
		return
	case n > 0 && runs[n-1].Start == run.Start:
		runs = runs[:n-1]
	case n >= maxRuns:
		runs = runs[1:]
	}
	x.layout.Runs = append(slices.Clip(runs), run)
	x.layoutChanged = true
}

// Unsaved reports whether Save has anything to write.
func (x *Index) Unsaved() bool {
	return x.layoutChanged || x.streams[0].saved < x.streams[0].count || x.streams[1].saved < x.streams[1].count
}

// Save writes all changes. If it fails, they stay in memory for the next call.
func (x *Index) Save() error {
	if err := x.write(); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if err := os.Mkdir(x.dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) { // an allocation's tasks share it
		return err
	}
	return x.write()
}

func (x *Index) write() error {
	if err := errs.First(x.streams[0].save(), x.streams[1].save()); err != nil || !x.layoutChanged {
		return err
	}

	data, err := json.Marshal(x.layout)
	if err != nil {
		return err
	}
	options := atomicfile.Options{Sync: len(x.AwaitedServers()) > 0} // a pending restore must survive another crash
	if err := atomicfile.Write(x.path("json"), data, options); err != nil {
		return err
	}
	x.layoutChanged, x.checksumsChanged = false, false
	return os.RemoveAll(filepath.Join(x.dir, x.task)) // an imported text index
}

// Marks returns the marks for the sampled bytes between two offsets. There is at least one. Output whose marks cannot
// be read gets a later time as an approximation, because a damaged index must not hide the log.
func (x *Index) Marks(s tasklog.Stream, from, to int64) []Mark {
	r := markReader{list: &x.streams[s]}
	defer r.close()

	var marks []Mark
	previous, damaged := Mark{End: from}, false
	for i := r.covering(from); i < r.list.count; i++ {
		m := r.at(i)
		if !m.follows(previous) {
			damaged = true
			continue
		}
		m.Approximate = m.Approximate || damaged || r.err != nil
		marks = append(marks, m)
		if m.End >= to {
			return marks
		}
		previous, damaged = m, false
	}

	rest := r.list.last()
	rest.End, rest.Approximate = to, true
	return append(marks, rest)
}

// Since returns the offset of the first byte that was written at or after a time. If the clock was set back and has
// passed that time twice, the second occasion counts.
func (x *Index) Since(s tasklog.Stream, at time.Time) (int64, error) {
	r := markReader{list: &x.streams[s]}
	first := r.search(func(m Mark) bool { return !time.Unix(0, m.Order).Before(at) })
	for i := r.list.count; i > first && !at.After(x.sampledAt); i-- {
		if time.Unix(0, r.at(i-1).At).Before(at) {
			first = i
		}
	}
	offset := r.at(first - 1).End
	return offset, r.close()
}

// Excess returns the offset up to which a log must be trimmed because its marks take more than limit bytes, or 0.
func (x *Index) Excess(s tasklog.Stream, limit int64) (int64, error) {
	r := markReader{list: &x.streams[s]}
	if int64(r.list.count)*markSize <= limit {
		return 0, nil
	}
	offset := r.at(r.list.count / 3).End
	return offset, r.close()
}

// Trim drops the marks of the output before an offset, once they make up a quarter of the file.
func (x *Index) Trim(s tasklog.Stream, offset int64) error {
	r := markReader{list: &x.streams[s]}
	n := min(r.covering(offset), r.list.saved-1)
	if err := r.close(); err != nil || n < max(pageMarks, r.list.count/4) {
		return err
	}
	return r.list.dropFirst(n)
}
