package runtime

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/logindex"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/runtime/tasklog"
	"github.com/drover-io/drover/state"
)

// lastOutputDelay is how long after a task's exit its last output has been copied to the files and sampled.
const lastOutputDelay = time.Second + quietSampleInterval

// maxLogReads limits the attempts to read a log that its task keeps overwriting.
const maxLogReads = 8

// TaskLogs lists the logs on this node by allocation and task, including those of ended allocations.
func (r *Runner) TaskLogs() []tasklog.Info {
	var logs []tasklog.Info
	r.eachLog(func(rec *record, task string, l *taskLog) {
		info := tasklog.Info{
			AllocID: rec.Alloc.ID, Namespace: rec.Job.Namespace, JobID: rec.Job.ID, Group: rec.group().Name, Task: task,
			Finished: rec.logFinished(task),
		}
		info.RunStart, info.Sizes = l.latestRun()
		logs = append(logs, info)
	})

	slices.SortFunc(logs, func(a, b tasklog.Info) int {
		return cmp.Or(cmp.Compare(a.AllocID, b.AllocID), cmp.Compare(a.Task, b.Task))
	})
	return logs
}

// logFinished reports whether a task is dead and its last output has been sampled.
func (r *record) logFinished(task string) bool {
	s := r.Tasks[task].State
	settled := s.State == state.TaskDead && time.Since(time.Unix(0, s.FinishedAt)).Abs() > lastOutputDelay
	return r.Ended || settled
}

// ReadTaskLog returns the sampled lines of both streams that follow from: at most budget bytes, but at least one line
// if there is one. An unterminated line is held back until the task restarts or is dead. It returns ErrNotFound if the
// allocation or task is not on this node.
func (r *Runner) ReadTaskLog(allocID, task string, from tasklog.Offsets, budget int) (tasklog.Batch, error) {
	return r.ReadTaskLogUntil(allocID, task, from, tasklog.Offsets{1 << 62, 1 << 62}, budget)
}

// ReadTaskLogUntil is like ReadTaskLog but stops at until, even within a line.
func (r *Runner) ReadTaskLogUntil(
	allocID, task string, from, until tasklog.Offsets, budget int,
) (tasklog.Batch, error) {
	a, err := r.allocWithTask(allocID, task)
	if err != nil {
		return tasklog.Batch{Next: from}, err
	}
	return a.taskLog(task).read(from, until, budget, a.record().logFinished(task))
}

// read merges the lines of both streams.
func (l *taskLog) read(from, until tasklog.Offsets, budget int, finished bool) (tasklog.Batch, error) {
	chunks, err := l.readChunks(from, until, int64(min(max(budget, 0), 1<<30))+maxLine)
	if err != nil {
		return tasklog.Batch{Next: from}, fmt.Errorf("read log: %w", err)
	}

	batch := tasklog.Batch{Finished: finished}
	for s := range chunks {
		batch.Next[s] = chunks[s].offset
		batch.Skipped[s] = max(0, chunks[s].offset-from[s])
		chunks[s].advance(finished)
	}

	for {
		s := tasklog.Stdout
		if chunks[tasklog.Stderr].precedes(&chunks[s]) {
			s = tasklog.Stderr
		}
		c := &chunks[s]
		budget -= len(c.line)
		if full := budget < 0 && len(batch.Lines) > 0; full || len(c.line) == 0 {
			return batch, nil
		}

		batch.Lines = append(batch.Lines, tasklog.Line{
			Time: c.marks[0].At, Approximate: c.marks[0].Approximate,
			Stream: s, Text: slices.Clip(bytes.TrimRight(c.line, "\r\n")), End: c.offset,
		})
		batch.Next[s] = c.offset
		c.advance(finished)
	}
}

// readChunks reads at most size bytes of each stream, as of the same sample.
func (l *taskLog) readChunks(from, until tasklog.Offsets, size int64) (chunks [2]logChunk, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for range maxLogReads {
		truncated := l.index.Truncated()
		chunks, err = l.readSampled(from, until, size)
		if upToDate := from == l.index.Sizes(); err != nil || upToDate {
			return chunks, err
		}

		l.sampleLocked() // the data is from another write if the task has overwritten a file since the last sample
		if l.index.Truncated() == truncated {
			return chunks, nil
		}
	}
	return [2]logChunk{{offset: from[0]}, {offset: from[1]}}, nil
}

// readSampled implements readChunks for files that have not been overwritten since the last sample.
func (l *taskLog) readSampled(from, until tasklog.Offsets, size int64) (chunks [2]logChunk, err error) {
	for i, end := range l.index.Sizes() {
		s, c := tasklog.Stream(i), &chunks[i]
		c.offset, c.end = from[s], end
		if c.offset > end && c.offset < until[s] {
			c.offset = 0 // the end of the log was lost in a power failure
		}
		if c.offset >= min(end, until[s]) {
			continue
		}
		if c.offset, c.data, err = l.readAt(s, c.offset, min(end, until[s]), size); err != nil {
			return chunks, err
		}

		c.marks = l.index.Marks(s, c.offset, c.offset+int64(len(c.data)))
		c.breaks = []int64{until[s]}
		for _, run := range l.index.Runs() {
			c.breaks = append(c.breaks, run.Start[s])
		}
	}
	return chunks, nil
}

// readAt reads at most size bytes between two offsets. It starts later if from has been trimmed.
func (l *taskLog) readAt(s tasklog.Stream, from, to, size int64) (offset int64, data []byte, err error) {
	f, err := safefs.Open(l.dir, l.rel[s], unix.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return to, nil, nil
	}
	if err != nil {
		return 0, nil, err
	}
	defer f.Close()

	base := l.index.Base()[s]
	position := max(0, from-base)
	freed, err := isFreed(f, position)
	if freed {
		var first int64
		first, _, err = retainedRange(f)
		position = max(position, first)
	}
	if err != nil {
		return 0, nil, err
	}

	offset = min(base+position, to)
	data = make([]byte, min(size, to-offset))
	n, err := f.ReadAt(data, position)
	if errors.Is(err, io.EOF) {
		return offset, nil, nil // truncated since the last sample
	}
	return offset, data[:n], err
}

// logChunk splits a part of one stream into lines. A line has the time of its last byte.
type logChunk struct {
	line   []byte          // the current line with its terminator; empty after the last
	marks  []logindex.Mark // the first is that of line
	data   []byte          // what follows line
	offset int64           // of data
	end    int64           // of the stream
	breaks []int64         // offsets at which a line ends even without a terminator
}

// advance moves to the next complete line.
func (c *logChunk) advance(finished bool) {
	size := int64(maxLine)
	if i := bytes.IndexByte(c.data[:min(len(c.data), maxLine)], '\n'); i >= 0 {
		size = int64(i) + 1
	}
	for _, at := range c.breaks {
		if at > c.offset {
			size = min(size, at-c.offset)
		}
	}
	if finished {
		size = min(size, c.end-c.offset)
	}
	if size <= 0 || size > int64(len(c.data)) {
		c.line = nil
		return
	}

	c.line, c.data = c.data[:size], c.data[size:]
	c.offset += size
	for c.marks[0].End < c.offset {
		c.marks = c.marks[1:]
	}
}

// precedes reports whether c has a line that comes before any of other's.
func (c *logChunk) precedes(other *logChunk) bool {
	if len(c.line) == 0 {
		return false
	}
	return len(other.line) == 0 || c.marks[0].Order < other.marks[0].Order
}
