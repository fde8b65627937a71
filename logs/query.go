package logs

import (
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime/tasklog"
)

// Query selects lines. Its Tail and Offset apply to each stream.
type Query struct {
	api.LogsRequest
	Match func([]byte) bool // nil matches all lines
	Now   time.Time
}

// Entry is a line, or a gap that precedes a line.
type Entry struct {
	tasklog.CopiedLine
	Copy    *api.LogCopy
	Missing int64 // the size of a gap; 0 for a line
}

// Note describes a gap.
func (e Entry) Note() string {
	return fmt.Sprintf("%d bytes of the %s of task %s in allocation %.8s are missing here",
		e.Missing, e.Stream, e.Copy.Task, e.Copy.AllocID)
}

func (q Query) matches(l tasklog.CopiedLine) bool { return q.Match == nil || q.Match(l.Text) }

// bounds returns the range of a stream that q selects.
func (q Query) bounds(c *api.LogCopy, stream tasklog.Stream) (from, to int64) {
	if q.Type != "" && q.Type != stream.String() {
		return 0, 0
	}
	to = math.MaxInt64
	if q.Previous {
		from, to = c.PreviousStart[stream], c.PreviousEnd[stream]
	}
	since := q.Since
	if q.Ago > 0 {
		since = q.Now.Add(-q.Ago)
	}

	var end, tooOld int64
	var starts []int64 // of the matching lines
	for l := range tasklog.DecodeCopy(c.Lines) {
		if l.Stream != stream || l.Start >= to {
			continue
		}
		end = l.End
		if time.Unix(0, l.Time).Before(since) {
			tooOld = l.End
		}
		if q.Tail > 0 && q.matches(l) {
			starts = append(starts, l.Start)
		}
	}

	switch {
	case q.Tail > len(starts):
	case q.Tail > 0:
		from = max(from, starts[len(starts)-q.Tail])
	case q.Origin == api.LogFromEnd:
		from = max(from, end-q.Offset)
	default:
		from += q.Offset
	}
	return max(from, tooOld), to
}

// entries returns what q selects from one copy, in the order in which it was written.
func (q Query) entries(c *api.LogCopy) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		var next, to tasklog.Offsets
		for s := range next {
			next[s], to[s] = q.bounds(c, tasklog.Stream(s))
		}

		for l := range tasklog.DecodeCopy(c.Lines) {
			from, to := next[l.Stream], to[l.Stream]
			if l.End <= from {
				continue
			}
			next[l.Stream] = l.End
			if missing := min(l.Start, to) - from; missing > 0 && !yield(Entry{l, c, missing}) {
				return
			}

			if l.Start < from {
				l.Text, l.Start = l.Text[min(from-l.Start, int64(len(l.Text))):], from
			}
			if l.Start < to && q.matches(l) && !yield(Entry{l, c, 0}) {
				return
			}
		}
	}
}

// Select returns what q selects from the copies, merged by time. The entries of each copy keep their order.
// The result is what the request would have read on the node, with the gaps marked. Lines are decoded only as they are
// consumed.
func (q Query) Select(copies []api.LogCopy) iter.Seq[Entry] {
	type cursor struct {
		head Entry
		next func() (Entry, bool)
	}
	return func(yield func(Entry) bool) {
		var cursors []cursor
		for i := range copies {
			next, stop := iter.Pull(q.entries(&copies[i]))
			defer stop()
			if head, ok := next(); ok {
				cursors = append(cursors, cursor{head, next})
			}
		}

		for len(cursors) > 0 {
			first := 0
			for i := range cursors {
				if cursors[i].head.Time < cursors[first].head.Time {
					first = i
				}
			}
			if !yield(cursors[first].head) {
				return
			}

			if head, ok := cursors[first].next(); ok {
				cursors[first].head = head
			} else {
				cursors = slices.Delete(cursors, first, first+1)
			}
		}
	}
}
