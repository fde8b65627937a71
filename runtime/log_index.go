package runtime

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// markInterval is how often the size of a growing log file is sampled. It is the precision of log timestamps.
	markInterval = time.Second
	// maxMarks limits the marks of one task. Older marks are thinned out.
	maxMarks = 512
	// maxRunMarks is the number of runs whose start offsets are kept.
	maxRunMarks = 16
)

// logMark records the sizes of a task's log files at a point in time. Log files contain no timestamps, but data past a
// mark's offset was written after the mark's time.
type logMark struct {
	At    int64    // Unix nanoseconds by the node's clock
	Sizes [2]int64 // stdout and stderr
	Run   int      // the run that started here; 0 for a periodic mark
}

// logIndex holds the marks of one task, oldest first. It is persisted in a file next to the allocation's record.
type logIndex struct {
	path string

	mu     sync.Mutex
	loaded bool // the file has been read
	marks  []logMark
}

// logIndex returns the log index of a task, creating it if necessary.
func (a *alloc) logIndex(task string) *logIndex {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.logIndexes == nil {
		a.logIndexes = map[string]*logIndex{}
	}
	m := a.logIndexes[task]
	if m == nil {
		m = &logIndex{path: filepath.Join(a.dir, marksName, task)}
		a.logIndexes[task] = m
	}
	return m
}

// logSizes returns the current sizes of a task's log files.
func (a *alloc) logSizes(task string) [2]int64 {
	var sizes [2]int64
	for i, kind := range []LogKind{Stdout, Stderr} {
		if info, err := os.Lstat(filepath.Join(a.dir, logPath(task, kind))); err == nil && info.Mode().IsRegular() {
			sizes[i] = info.Size()
		}
	}
	return sizes
}

// add appends a mark. If the sizes are unchanged, it only advances the time of the last mark. Write errors are ignored,
// because they only lose the marks after an agent restart.
func (x *logIndex) add(mark logMark) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.load()
	if n := len(x.marks); n > 0 {
		last := &x.marks[n-1]
		switch {
		// The log was truncated because its file system cannot punch holes, so the old offsets are invalid.
		case mark.Sizes[0] < last.Sizes[0] || mark.Sizes[1] < last.Sizes[1]:
			x.marks = nil
			_ = os.Remove(x.path) // rewritten below in any case
		case mark.Run == 0 && mark.Sizes == last.Sizes:
			last.At = mark.At
			return
		}
	}
	if mark.Run > 0 && x.mergeRunStart(mark) {
		return
	}
	x.marks = append(x.marks, mark)
	if len(x.marks) > maxMarks {
		x.thin()
		_ = x.write(x.marks, os.O_TRUNC)
		return
	}
	_ = x.write(x.marks[len(x.marks)-1:], os.O_APPEND)
}

// mergeRunStart reports whether the start of mark's run is already marked. That is the case after a reattach, or if the
// previous run wrote nothing, in which case its mark is reused.
func (x *logIndex) mergeRunStart(mark logMark) bool {
	for i, k := range slices.Backward(x.marks) {
		if k.Run == 0 {
			continue
		}
		if k.Sizes == mark.Sizes {
			x.marks[i].Run = mark.Run
		}
		return k.Run == mark.Run || k.Sizes == mark.Sizes
	}
	return false
}

// thin drops every second periodic mark in the older half, and the start marks of all but the latest runs.
func (x *logIndex) thin() {
	runs := 0
	for _, k := range x.marks {
		if k.Run > 0 {
			runs++
		}
	}
	n, half := 0, len(x.marks)/2
	x.marks = slices.DeleteFunc(x.marks, func(k logMark) bool {
		n++
		if k.Run > 0 {
			runs--
			return runs >= maxRunMarks
		}
		return n < half && n%2 == 0
	})
}

func (x *logIndex) write(marks []logMark, flag int) error {
	if err := os.Mkdir(filepath.Dir(x.path), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f, err := os.OpenFile(x.path, os.O_WRONLY|os.O_CREATE|unix.O_NOFOLLOW|flag, 0o600)
	if err != nil {
		return err
	}
	var b strings.Builder
	for _, k := range marks {
		fmt.Fprintln(&b, k.At, k.Sizes[0], k.Sizes[1], k.Run)
	}
	_, err = f.WriteString(b.String())
	return errors.Join(err, f.Close())
}

// load reads the marks that a previous agent process wrote. It stops at the first truncated or invalid line.
func (x *logIndex) load() {
	if x.loaded {
		return
	}
	x.loaded = true
	f, err := os.Open(x.path)
	if err != nil {
		return
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan() && len(x.marks) < 2*maxMarks; {
		var k logMark
		n, err := fmt.Sscan(lines.Text(), &k.At, &k.Sizes[0], &k.Sizes[1], &k.Run)
		if err != nil || n != 4 || k.Sizes[0] < 0 || k.Sizes[1] < 0 {
			return
		}
		x.marks = append(x.marks, k)
	}
}

// before returns the last mark at or before the given time.
func (x *logIndex) before(at int64) (logMark, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.load()
	for _, k := range slices.Backward(x.marks) {
		if k.At <= at {
			return k, true
		}
	}
	return logMark{}, false
}

// runStart returns the sizes of the log files when a run started, or zeros if they are no longer known.
func (x *logIndex) runStart(run int) [2]int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.load()
	for _, k := range slices.Backward(x.marks) {
		if k.Run > 0 && k.Run <= run { // a run shares its offset with an earlier run that wrote nothing
			return k.Sizes
		}
	}
	return [2]int64{}
}

// previousRun returns the marks at the start and the end of the run before the latest.
func (x *logIndex) previousRun() (from, to logMark, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.load()
	found := 0
	for _, k := range slices.Backward(x.marks) {
		if k.Run == 0 {
			continue
		}
		found++
		if found == 1 {
			to = k
			continue
		}
		return k, to, true
	}
	return from, to, false
}

// Since returns an offset after which lies all output written since the given time, and possibly some from just before
// it. If there is no such output, it returns the end of the file.
func (l *LogReader) Since(at time.Time) (int64, error) {
	f, err := l.open()
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, fmt.Errorf("read log: %w", err)
	}
	if info.ModTime().Before(at) {
		return info.Size(), nil
	}
	mark, ok := l.index.before(at.UnixNano())
	first, end, err := retainedRange(f)
	if err != nil || !ok {
		return first, err
	}
	return min(max(first, mark.Sizes[l.stream()]), end), nil
}

// Previous returns the offsets of the output of the run before the latest. It returns ErrNotFound if there was no such
// run or its offsets are no longer known.
func (l *LogReader) Previous() (from, to int64, err error) {
	a, b, ok := l.index.previousRun()
	if !ok {
		return 0, 0,
			fmt.Errorf("read logs: the task has not restarted on this node, or its previous run is no longer known: %w",
				ErrNotFound)
	}
	return a.Sizes[l.stream()], b.Sizes[l.stream()], nil
}

// stream returns the index of the reader's stream in logMark.Sizes.
func (l *LogReader) stream() int {
	if strings.HasSuffix(l.rel, string(Stderr)) {
		return 1
	}
	return 0
}
