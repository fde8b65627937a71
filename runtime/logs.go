package runtime

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/runtime/tasklog"
	"github.com/drover-io/drover/state"
)

// LogKind is one of a task's two output streams.
type LogKind string

// The output streams of a task.
const (
	Stdout LogKind = "stdout"
	Stderr LogKind = "stderr"
)

const (
	maxLine    = 64 << 10               // longer lines are split
	followPoll = 200 * time.Millisecond // poll interval when following a file
)

// logPath returns the path of a stream's file, relative to the allocation's directory. No task can influence it.
func logPath(task string, kind LogKind) string { return "." + task + "." + string(kind) }

// sharedLogPath returns the hard link to a logPath that sidecars and users read.
func sharedLogPath(rel string) string { return filepath.Join(logsName, strings.TrimPrefix(rel, ".")) }

// LogReader reads one output stream of one task. The file grows at its end while its start is freed. Offsets never
// change, so a reader can resume where it stopped. LogReader is safe for concurrent use.
type LogReader struct {
	dir      string
	rel      string
	finished func() bool // reports whether the task has stopped writing permanently

	log        *taskLog
	stream     tasklog.Stream
	restarting bool // the task was waiting for a restart when the reader was opened
}

// OpenLog returns a reader for a task's output. The file need not exist yet. It returns ErrNotFound if the allocation
// or task is not on this node.
func (r *Runner) OpenLog(allocID, task string, kind LogKind) (*LogReader, error) {
	a, err := r.allocWithTask(allocID, task)
	if err != nil {
		return nil, err
	}
	if kind != Stdout && kind != Stderr {
		return nil, fmt.Errorf("read logs: stream %q is neither stdout nor stderr", kind)
	}

	l := &LogReader{dir: a.dir, rel: logPath(task, kind), log: a.taskLog(task)}
	l.finished = func() bool { return r.taskFinished(allocID, task) }
	s := a.record().Tasks[task].State
	l.restarting = s.State == state.TaskPending && s.Restarts > 0
	if kind == Stderr {
		l.stream = tasklog.Stderr
	}
	return l, nil
}

func (r *Runner) allocWithTask(allocID, task string) (*alloc, error) {
	a, err := r.alloc(allocID)
	if err != nil {
		return nil, fmt.Errorf("read logs: %w", err)
	}
	if rec := a.record(); rec == nil || rec.task(task) == nil {
		return nil, fmt.Errorf("read logs: allocation %s has no task %q: %w", allocID, task, ErrNotFound)
	}
	return a, nil
}

// base samples the log and returns the offset at which the file starts, which is 0 until it is truncated or rewritten.
func (l *LogReader) base() int64 {
	if l.log == nil {
		return 0
	}
	base, _ := l.log.sample()
	return base[l.stream]
}

// taskFinished reports whether a task will write no more output.
func (r *Runner) taskFinished(allocID, task string) bool {
	a, err := r.alloc(allocID)
	if err != nil {
		return true
	}
	rec := a.record()
	return rec == nil || rec.Ended || rec.Tasks[task].State.State == state.TaskDead
}

// Range returns the readable offsets: the start of the first complete line that is retained, and the end of the file.
func (l *LogReader) Range() (first, end int64, err error) {
	f, err := l.open()
	if errors.Is(err, fs.ErrNotExist) {
		return 0, 0, nil
	}
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	base, first, end, err := l.locate(f)
	return base + first, base + end, err
}

// locate returns the offset at which the file starts and its retainedRange, all of which has been sampled.
func (l *LogReader) locate(f *os.File) (base, first, end int64, err error) {
	for {
		base = l.base()
		first, end, err = retainedRange(f)
		if err != nil || base == l.base() {
			return base, first, end, err
		}
	}
}

// TailBefore returns the offset at which the last n lines before until start.
func (l *LogReader) TailBefore(until int64, n int) (int64, error) {
	f, err := l.open()
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	base, first, end, err := l.locate(f)
	end = min(end, until-base)
	if err != nil || n <= 0 {
		return base + end, err
	}
	buf := make([]byte, maxLine)
	left := n + 1 // n lines are preceded by one more newline
	for at := end; at > first; {
		size := min(int64(len(buf)), at-first)
		at -= size
		if _, err := f.ReadAt(buf[:size], at); err != nil {
			return 0, fmt.Errorf("read log: %w", err)
		}
		for i := size - 1; i >= 0; i-- {
			if buf[i] != '\n' {
				continue
			}
			if at+i == end-1 {
				continue // terminates the last line
			}
			left--
			if left == 1 {
				return base + at + i + 1, nil
			}
		}
	}
	return base + first, nil
}

// ReadUntil passes the output from offset up to until to emit, with the offset of each chunk. Chunks have at most
// 64 KiB and end at a newline where possible. An offset outside the retained range moves to the first retained line.
// With follow, it continues until ctx is canceled, or the task is dead and all output has been read. It returns the
// first error from emit. Cancellation is not an error.
func (l *LogReader) ReadUntil(ctx context.Context, offset, until int64, follow bool,
	emit func(offset int64, p []byte) error) error {
	quiet := 0 // consecutive empty polls since the task died; its output may lag behind
	for {
		finished := l.finished()
		next, err := l.drain(ctx, offset, until, emit)
		if err != nil {
			return err
		}
		if !follow || ctx.Err() != nil || next >= until {
			return nil
		}
		if next != offset {
			quiet = 0
		} else if finished {
			quiet++
			if quiet > 2 {
				return nil
			}
		}
		offset = next
		if pause.For(ctx, followPoll) != nil {
			return nil
		}
	}
}

// drain emits everything from offset to the end of the file or to until, and returns the next offset.
func (l *LogReader) drain(ctx context.Context, offset, until int64, emit func(int64, []byte) error) (int64, error) {
	f, err := l.open()
	if errors.Is(err, fs.ErrNotExist) {
		return offset, nil
	}
	if err != nil {
		return offset, err
	}
	defer f.Close()
	buf := make([]byte, maxLine)
	for ctx.Err() == nil {
		base := l.base()
		first, end, err := retainedRange(f)
		if err != nil {
			return offset, err
		}
		position := offset - base
		if position < first || position > end {
			position = first
		}
		n, err := f.ReadAt(buf[:max(0, min(int64(len(buf)), min(end, until-base)-position))], position)
		if err != nil && !errors.Is(err, io.EOF) {
			return offset, fmt.Errorf("read log: %w", err)
		}
		if base != l.base() {
			continue // truncated during the read
		}
		offset = base + position
		if n == 0 {
			return offset, nil
		}
		if freed, err := isFreed(f, position); err != nil {
			return offset, err
		} else if freed {
			continue // freed during the read, so buf may contain zeros
		}
		p := buf[:n]
		if i := bytes.LastIndexByte(p, '\n'); n == len(buf) && i >= 0 {
			p = p[:i+1]
		}
		if err := emit(offset, p); err != nil {
			return offset, err
		}
		offset += int64(len(p))
	}
	return offset, nil
}

func (l *LogReader) open() (*os.File, error) {
	f, err := safefs.Open(l.dir, l.rel, unix.O_RDONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("read log: %w", err)
	}
	return f, nil
}

// retainedRange returns the offsets of the first retained line and the end of the file. Whole blocks are freed, so the
// first line may be partial and is skipped.
func retainedRange(f *os.File) (first, end int64, err error) {
	info, err := f.Stat()
	if err != nil {
		return 0, 0, fmt.Errorf("read log: %w", err)
	}
	end = info.Size()
	data, err := firstData(f, end)
	if err != nil || data == 0 || data == end {
		return data, end, err
	}
	buf := make([]byte, maxLine)
	n, err := f.ReadAt(buf[:min(maxLine, end-data)], data)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, 0, fmt.Errorf("read log: %w", err)
	}
	zeros := 0 // the file system may free larger blocks than it reports
	for zeros < n && buf[zeros] == 0 {
		zeros++
	}
	if i := bytes.IndexByte(buf[zeros:n], '\n'); i >= 0 {
		return data + int64(zeros+i) + 1, end, nil
	}
	return data + int64(zeros), end, nil
}

// firstData returns the offset of the first byte that has not been freed, or end if there is none.
func firstData(f *os.File, end int64) (int64, error) {
	at, err := unix.Seek(int(f.Fd()), 0, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return end, nil
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.EOPNOTSUPP):
		return 0, nil // the file system does not support holes
	case err != nil:
		return 0, fmt.Errorf("read log: find first data: %w", err)
	}
	return at, nil
}

// isFreed reports whether the block at offset has been freed.
func isFreed(f *os.File, offset int64) (bool, error) {
	at, err := unix.Seek(int(f.Fd()), offset, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return true, nil
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.EOPNOTSUPP):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read log: find data: %w", err)
	}
	return at > offset, nil
}

// LogLine is a line of a task's output.
type LogLine struct {
	Text []byte // without the line terminator
	End  int64  // offset after the line
	// Time is when the line was written, in Unix nanoseconds by the node's clock.
	Time int64
}

// Lines returns up to 64 KiB of lines between offset and until, and the next offset. It holds back an unterminated last
// line unless ended is set.
func (l *LogReader) Lines(ctx context.Context, offset, until int64, ended bool) ([]LogLine, int64, error) {
	if ctx.Err() != nil {
		return nil, offset, nil
	}

	var from, to tasklog.Offsets
	from[l.stream], to[l.stream] = offset, until
	l.log.sample()
	batch, err := l.log.read(from, to, maxLine, ended)

	var lines []LogLine
	for _, line := range batch.Lines {
		lines = append(lines, LogLine{Text: line.Text, End: line.End, Time: line.Time})
	}
	return lines, batch.Next[l.stream], err
}
