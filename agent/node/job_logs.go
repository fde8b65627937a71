package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
)

const (
	// logPollInterval is how often followed logs are checked for new lines.
	logPollInterval = 250 * time.Millisecond
	// logHeartbeatInterval is how often an idle stream sends a heartbeat.
	logHeartbeatInterval = 10 * time.Second
	// maxLogBatch limits the number of lines per call to emit.
	maxLogBatch = 500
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
	if _, err := emitMerged(ctx, logs, !req.Follow, emit); err != nil || !req.Follow {
		return err
	}
	if err := emit([]api.LogLine{{}}); err != nil {
		return err
	}
	return followLogs(ctx, logs, emit)
}

// followLogs streams new lines until the tasks have exited or ctx is canceled.
func followLogs(ctx context.Context, logs []*logStream, emit func([]api.LogLine) error) error {
	lastEmit, idlePolls := time.Now(), 0 // empty polls since the tasks exited; log copying may lag
	for lastPoll := time.Now(); idlePolls < 3 && pause.For(ctx, logPollInterval) == nil; lastPoll = time.Now() {
		for _, l := range logs {
			l.drainedAt = lastPoll.UnixNano()
		}
		done := !slices.ContainsFunc(logs, func(l *logStream) bool { return !l.log.Over() })
		emitted, err := emitMerged(ctx, logs, done, emit)
		idlePolls++
		if emitted || !done {
			idlePolls = 0
		}
		if !emitted && time.Since(lastEmit) >= logHeartbeatInterval {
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

// logStream reads stdout or stderr of one task.
type logStream struct {
	log           *runtime.LogReader
	template      api.LogLine // fields shared by all lines
	match         func(line []byte) bool
	offset, until int64
	lines         []api.LogLine // read but not yet emitted
	drained       bool          // no more lines are available for now
	drainedAt     int64         // when the stream was last drained; new lines are no older
}

func (c *Client) openLogs(
	ctx context.Context, req *api.JobLogsRequest, match func([]byte) bool,
) (logs []*logStream, err error) {
	kinds := []string{api.LogStdout, api.LogStderr}
	if req.Type != "" {
		kinds = []string{req.Type}
	}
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
			for _, kind := range kinds {
				l := &logStream{match: match, template: api.LogLine{Alloc: id, Task: task, Stream: kind}}
				if l.log, err = c.runner.OpenLog(id, task, runtime.LogKind(kind)); err == nil {
					err = l.seek(ctx, req)
				}
				if errors.Is(err, runtime.ErrNotFound) {
					continue // the task has no previous run, or was just removed
				}
				if err != nil {
					return nil, ownerError(err)
				}
				logs = append(logs, l)
			}
		}
	}
	return logs, nil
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

// fill reads until a line is buffered or the stream is drained.
func (l *logStream) fill(ctx context.Context, final bool) error {
	for len(l.lines) == 0 && !l.drained && ctx.Err() == nil {
		lines, next, err := l.log.Lines(ctx, l.offset, l.until, final)
		if err != nil {
			return ownerError(err)
		}
		l.drained, l.offset = len(lines) == 0, next
		for _, line := range lines {
			if l.match(line.Text) {
				out := l.template
				out.Time = max(line.Time, l.drainedAt)
				out.Line = string(line.Text)
				out.Offset = line.End
				l.lines = append(l.lines, out)
			}
		}
	}
	return nil
}

// emitMerged emits all available lines in time order and reports whether there were any. If final is set, an
// unterminated last line is treated as complete.
func emitMerged(ctx context.Context, logs []*logStream, final bool,
	emit func([]api.LogLine) error) (emitted bool, err error) {
	for _, l := range logs {
		l.drained = false
	}
	for batch := []api.LogLine(nil); ctx.Err() == nil; {
		var next *logStream
		for _, l := range logs {
			if err := l.fill(ctx, final); err != nil {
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
