package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/tasklog"
)

const (
	// logPollInterval is how often followed logs are checked for new lines.
	logPollInterval = 250 * time.Millisecond
	// logHeartbeatInterval is how often an idle stream sends a heartbeat.
	logHeartbeatInterval = 10 * time.Second
	// maxLogBatch limits the number of lines per call to emit.
	maxLogBatch = 500
	// logReadSize is how many bytes of a task's log are read at a time.
	logReadSize = 64 << 10
	// searchStep is how many lines are scanned at a time when searching backward for matches.
	searchStep = 10_000
)

// JobLogs streams the log lines of allocations on this node, starting with the existing lines in time order. With
// Follow, an empty line marks the end of the existing lines, and the stream continues until the tasks have exited.
func (c *Client) JobLogs(ctx context.Context, req *api.JobLogsRequest, emit func([]api.LogLine) error) error {
	match, err := req.Matcher()
	if err != nil {
		return err
	}
	logs, err := c.openLogs(ctx, req, match)
	if err != nil {
		return err
	}
	if _, err := emitMerged(ctx, logs, emit); err != nil || !req.Follow {
		return err
	}
	if err := emit([]api.LogLine{{}}); err != nil {
		return err
	}
	return followLogs(ctx, logs, emit)
}

// followLogs streams new lines until the tasks have exited or ctx is canceled.
func followLogs(ctx context.Context, logs []*taskLines, emit func([]api.LogLine) error) error {
	unfinished := func(l *taskLines) bool { return !l.finished }
	for lastEmit := time.Now(); slices.ContainsFunc(logs, unfinished) && pause.For(ctx, logPollInterval) == nil; {
		emitted, err := emitMerged(ctx, logs, emit)
		if err == nil && !emitted && time.Since(lastEmit) >= logHeartbeatInterval {
			emitted, err = true, emit([]api.LogLine{{}})
		}
		if emitted {
			lastEmit = time.Now()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// taskLines reads the lines of one task in the order in which they were written.
type taskLines struct {
	runner      *runtime.Runner
	alloc, task string
	match       func(line []byte) bool
	next, until tasklog.Offsets // both 0 for a stream that is not selected
	skipped     int64           // trimmed bytes that have not been reported yet
	notes       []string        // other gaps that have not been reported yet
	lines       []api.LogLine   // read but not yet emitted
	drained     bool            // no more lines are available for now
	finished    bool            // the log no longer grows
}

func (c *Client) openLogs(
	ctx context.Context, req *api.JobLogsRequest, match func([]byte) bool,
) (logs []*taskLines, err error) {
	for _, id := range req.Allocs {
		tasks, err := c.runner.Tasks(id)
		if errors.Is(err, runtime.ErrNotFound) {
			continue // already garbage collected
		}
		if err != nil {
			return nil, ownerError(err)
		}
		for _, task := range slices.Sorted(maps.Keys(tasks)) {
			if req.Task != "" && req.Task != task {
				continue
			}
			l := &taskLines{runner: c.runner, alloc: id, task: task, match: match}
			err := l.seek(ctx, req)
			if errors.Is(err, runtime.ErrNotFound) {
				continue // the task has no previous run, or was just removed
			}
			if err != nil {
				return nil, ownerError(err)
			}
			logs = append(logs, l)
		}
	}
	return logs, nil
}

// seek selects the part of each stream that req asks for.
func (l *taskLines) seek(ctx context.Context, req *api.JobLogsRequest) error {
	for _, s := range []tasklog.Stream{tasklog.Stdout, tasklog.Stderr} {
		if req.Type != "" && req.Type != s.String() {
			continue
		}
		log, err := l.runner.OpenLog(l.alloc, l.task, runtime.LogKind(s.String()))
		if err != nil {
			return err
		}
		stream := logStream{log: log, match: l.match}
		if err := stream.seek(ctx, req); err != nil {
			return err
		}
		_, end, err := log.Range()
		if err != nil {
			return err
		}

		for _, note := range gapNotes(log, l.alloc, l.task, stream.offset) {
			if !slices.Contains(l.notes, note) {
				l.notes = append(l.notes, note)
			}
		}

		l.next[s], l.until[s] = min(stream.offset, end), stream.until
		if !req.Follow {
			l.until[s] = min(stream.until, end)
		}
	}
	return nil
}

// logStream finds the requested part of stdout or stderr.
type logStream struct {
	log           *runtime.LogReader
	match         func(line []byte) bool
	offset, until int64
}

// seek sets the start offset. If the request has a filter, Tail counts only matching lines.
func (l *logStream) seek(ctx context.Context, req *api.JobLogsRequest) (err error) {
	rangeReq := req.LogsRequest
	if len(req.Match) > 0 {
		rangeReq.Tail = 0
	}
	l.offset, l.until, err = logRange(l.log, rangeReq)
	if err != nil || len(req.Match) == 0 || req.Tail == 0 {
		return err
	}
	left := req.Tail
	for end := l.until; left > 0 && ctx.Err() == nil; {
		from, err := l.log.TailBefore(end, searchStep)
		if err != nil {
			return err
		}
		found, err := l.search(ctx, max(from, l.offset), end)
		if err != nil {
			return err
		}
		if len(found) >= left {
			l.offset = found[len(found)-left]
			return nil
		}
		left -= len(found)
		if from <= l.offset || from >= end {
			return nil // reached the start of the log
		}
		end = from
	}
	return nil
}

// search returns the offsets of matching lines.
func (l *logStream) search(ctx context.Context, from, until int64) (found []int64, err error) {
	for from < until && ctx.Err() == nil {
		lines, next, err := l.log.Lines(ctx, from, until, true)
		if err != nil || len(lines) == 0 {
			return found, err
		}
		for _, line := range lines {
			if l.match(line.Text) {
				found = append(found, from)
			}
			from = line.End
		}
		from = next
	}
	return found, nil
}

// fill reads until a line is buffered or the log is drained.
func (l *taskLines) fill(ctx context.Context) error {
	for len(l.lines) == 0 && !l.drained && ctx.Err() == nil {
		batch, err := l.runner.ReadTaskLogUntil(l.alloc, l.task, l.next, l.until, logReadSize)
		if errors.Is(err, runtime.ErrNotFound) {
			batch.Finished = true // garbage collected
		} else if err != nil {
			return ownerError(err)
		}
		starts := tasklog.Offsets{l.next[0] + batch.Skipped[0], l.next[1] + batch.Skipped[1]}
		l.next, l.finished = batch.Next, batch.Finished
		l.drained = len(batch.Lines) == 0

		l.reportGaps(batch)
		for _, line := range batch.Lines {
			if l.match(line.Text) {
				l.lines = append(l.lines, api.LogLine{
					Time: line.Time, Approximate: line.Approximate, Alloc: l.alloc, Task: l.task,
					Stream: line.Stream.String(), Line: string(line.Text), Offset: line.End,
					Raw: tasklog.NewCopiedLine(line, starts[line.Stream]).Raw(),
				})
			}
			starts[line.Stream] = line.End
		}
	}
	return nil
}

// reportGaps buffers the notes that precede a batch.
func (l *taskLines) reportGaps(batch tasklog.Batch) {
	l.skipped += batch.Skipped[tasklog.Stdout] + batch.Skipped[tasklog.Stderr]
	if l.skipped > 0 && !l.drained {
		l.notes = append(l.notes, fmt.Sprintf(
			"%d bytes of task %q in allocation %.8s are missing: its log was trimmed or truncated",
			l.skipped, l.task, l.alloc))
		l.skipped = 0
	}

	at := time.Now().UnixNano()
	if !l.drained {
		at = batch.Lines[0].Time
	}
	for _, note := range l.notes {
		l.lines = append(l.lines, api.LogLine{Time: at, Note: note})
	}
	l.notes = nil
}

// emitMerged emits all available lines in time order and reports whether there were any.
func emitMerged(ctx context.Context, logs []*taskLines, emit func([]api.LogLine) error) (emitted bool, err error) {
	for _, l := range logs {
		l.drained = false
	}
	for batch := []api.LogLine(nil); ctx.Err() == nil; {
		var next *taskLines
		for _, l := range logs {
			if err := l.fill(ctx); err != nil {
				return emitted, err
			}
			if len(l.lines) > 0 && (next == nil || l.lines[0].Time < next.lines[0].Time) {
				next = l
			}
		}
		if len(batch) > 0 && (next == nil || len(batch) == maxLogBatch) {
			emitted = true
			if err := emit(batch); err != nil {
				return emitted, err
			}
			batch = batch[:0]
		}
		if next == nil {
			break
		}
		batch = append(batch, next.lines[0])
		next.lines = next.lines[1:]
	}
	return emitted, nil
}
