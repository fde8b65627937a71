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
	// logsEvery is how often logs that are followed together are looked at.
	logsEvery = 250 * time.Millisecond
	// logsBeat is how often a reader hears something although nothing is written.
	logsBeat = 10 * time.Second
	// logsBatch bounds the lines that are handed out at once.
	logsBatch = 500
	// searchStep is how many lines are searched at a time for the last ones that match.
	searchStep = 10_000
)

// JobLogs hands out the lines of allocations of this node, at first by their time. With Follow a line with nothing set
// says that these were all there are, and it goes on until their tasks have ended.
func (c *Client) JobLogs(ctx context.Context, req *api.JobLogsRequest, emit func([]api.LogLine) error) error {
	match, err := req.Matcher()
	if err != nil {
		return err
	}
	logs, err := c.openLogs(ctx, req, match)
	if err != nil {
		return err
	}
	if _, err := handOut(ctx, logs, !req.Follow, emit); err != nil || !req.Follow {
		return err
	}
	if err := emit([]api.LogLine{{}}); err != nil {
		return err
	}
	return followLogs(ctx, logs, emit)
}

// followLogs hands out what is written until the tasks have ended or ctx has.
func followLogs(ctx context.Context, logs []*openLog, emit func([]api.LogLine) error) error {
	heard, quiet := time.Now(), 0 // looks that found nothing more: what copies output may lag behind the task's end
	for looked := time.Now(); quiet < 3 && pause.For(ctx, logsEvery) == nil; looked = time.Now() {
		for _, l := range logs {
			l.after = looked.UnixNano()
		}
		over := !slices.ContainsFunc(logs, func(l *openLog) bool { return !l.log.Over() })
		some, err := handOut(ctx, logs, over, emit)
		quiet++
		if some || !over {
			quiet = 0
		}
		if !some && time.Since(heard) >= logsBeat {
			some, err = true, emit([]api.LogLine{{}})
		}
		if some {
			heard = time.Now()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// openLog is one stream of one task that is read.
type openLog struct {
	log           *runtime.LogReader
	of            api.LogLine // what its lines have in common
	match         func(line []byte) bool
	offset, until int64
	lines         []api.LogLine // read and not handed out yet
	dry           bool          // there is nothing more for now
	after         int64         // when there was nothing more: later lines are no older
}

func (c *Client) openLogs(
	ctx context.Context, req *api.JobLogsRequest, match func([]byte) bool,
) (logs []*openLog, err error) {
	kinds := []string{api.LogStdout, api.LogStderr}
	if req.Type != "" {
		kinds = []string{req.Type}
	}
	for _, id := range req.Allocs {
		tasks, err := c.runner.Tasks(id)
		if errors.Is(err, runtime.ErrNotFound) {
			continue // nothing of it is left
		}
		if err != nil {
			return nil, ownerError(err)
		}
		for _, task := range slices.Sorted(maps.Keys(tasks)) {
			if req.Task != "" && req.Task != task {
				continue
			}
			for _, kind := range kinds {
				l := &openLog{match: match, of: api.LogLine{Alloc: id, Task: task, Stream: kind}}
				if l.log, err = c.runner.OpenLog(id, task, runtime.LogKind(kind)); err == nil {
					err = l.begin(ctx, req)
				}
				if errors.Is(err, runtime.ErrNotFound) {
					continue // it has no run before, or is gone by now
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

// begin finds where to begin: the last lines that are asked for are those that match.
func (l *openLog) begin(ctx context.Context, req *api.JobLogsRequest) (err error) {
	one := req.LogsRequest
	if len(req.Match) > 0 {
		one.Tail = 0
	}
	l.offset, l.until, err = logRange(l.log, one)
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
			return nil // that was the first line
		}
		end = from
	}
	return nil
}

// search finds the offsets of lines that match.
func (l *openLog) search(ctx context.Context, from, until int64) (found []int64, err error) {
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

// fill reads until there is a line to hand out, or nothing more.
func (l *openLog) fill(ctx context.Context, ended bool) error {
	for len(l.lines) == 0 && !l.dry && ctx.Err() == nil {
		lines, next, err := l.log.Lines(ctx, l.offset, l.until, ended)
		if err != nil {
			return ownerError(err)
		}
		l.dry, l.offset = len(lines) == 0, next
		for _, line := range lines {
			if l.match(line.Text) {
				one := l.of
				one.Time = max(line.Time, l.after)
				one.Line = string(line.Text)
				one.Offset = line.End
				l.lines = append(l.lines, one)
			}
		}
	}
	return nil
}

// handOut hands out what there is, by time, and reports whether there was something. ended says that no line goes on.
func handOut(ctx context.Context, logs []*openLog, ended bool, emit func([]api.LogLine) error) (some bool, err error) {
	for _, l := range logs {
		l.dry = false
	}
	for batch := []api.LogLine(nil); ctx.Err() == nil; {
		var next *openLog
		for _, l := range logs {
			if err := l.fill(ctx, ended); err != nil {
				return some, err
			}
			if len(l.lines) > 0 && (next == nil || l.lines[0].Time < next.lines[0].Time) {
				next = l
			}
		}
		if len(batch) > 0 && (next == nil || len(batch) == logsBatch) {
			some = true
			if err := emit(batch); err != nil {
				return some, err
			}
			batch = batch[:0]
		}
		if next == nil {
			break
		}
		batch = append(batch, next.lines[0])
		next.lines = next.lines[1:]
	}
	return some, nil
}
