package state

import (
	"cmp"
	"slices"
	"sync"

	"github.com/drover-io/drover/internal/sizeof"
)

// eventLog buffers recent events for subscribers that start late or reconnect. It is not replicated: each server
// buffers what it has applied since it started, and all servers produce the same events for an entry.
type eventLog struct {
	mu      sync.Mutex
	batches []EventBatch // ascending; at most maxEvents in total, unless a single batch has more
	count   int          // total number of events
	floor   uint64       // events up to this index may be missing
	epoch   uint64       // incremented when the state is replaced

	jobBytes      []int // for each batch, the memory of its jobs
	totalJobBytes int
}

// EventCursor is a reader's position in the event stream. Create one with Store.EventCursor.
type EventCursor struct {
	next  uint64 // index of the next event to read
	epoch uint64
}

// EventGap reports that events were missed. A reader that caches state must read it again.
type EventGap struct {
	From     uint64 // the first index requested
	To       uint64 // the last index whose events may be missing
	Replaced bool   // the state was restored; otherwise the buffer overflowed
}

// EventCursor returns a cursor that starts at index, or at the next entry if index is 0.
func (s *Store) EventCursor(index uint64) EventCursor {
	l := &s.events
	l.mu.Lock()
	defer l.mu.Unlock()
	if index == 0 {
		index = l.lastIndex(s.Snapshot()) + 1
	}
	return EventCursor{next: index, epoch: l.epoch}
}

// OldestEvent returns the lowest index from which all events are buffered.
func (s *Store) OldestEvent() uint64 {
	s.events.mu.Lock()
	defer s.events.mu.Unlock()
	return s.events.floor + 1
}

// lastIndex returns the index of the last entry whose events are buffered. The snapshot may be ahead of it, because it
// is published first.
func (l *eventLog) lastIndex(snap *Snapshot) uint64 {
	if n := len(l.batches); n > 0 {
		return max(l.floor, l.batches[n-1].Index)
	}
	return max(l.floor, snap.index)
}

// Events returns up to maxBatchesPerRead batches starting at the cursor, and the cursor for the next call. A non-nil
// gap describes events that are missing before them. To wait for more, watch KeyAll, then read, then wait.
func (s *Store) Events(c EventCursor) ([]EventBatch, EventCursor, *EventGap) {
	l := &s.events
	l.mu.Lock()
	defer l.mu.Unlock()
	var gap *EventGap
	if replaced := c.epoch != l.epoch; replaced || c.next <= l.floor {
		gap = &EventGap{From: min(c.next, l.floor), To: l.floor, Replaced: replaced}
		c = EventCursor{next: l.floor + 1, epoch: l.epoch}
	}
	at, _ := slices.BinarySearchFunc(l.batches, c.next, func(b EventBatch, index uint64) int {
		return cmp.Compare(b.Index, index)
	})
	var out []EventBatch
	for _, b := range l.batches[at:min(len(l.batches), at+maxBatchesPerRead)] {
		out = append(out, EventBatch{Index: b.Index, Time: b.Time, Events: slices.Clone(b.Events)})
		c.next = b.Index + 1
	}
	return out, c, gap
}

// record appends the events of one entry and evicts the oldest batches.
func (l *eventLog) record(steps []applyStep) {
	batch := EventBatch{Index: steps[0].next.index}
	for i := range steps {
		if events := steps[i].events(); len(events) > 0 {
			batch.Time = steps[i].next.meta.LatestTime
			batch.Events = append(batch.Events, events...)
		}
	}
	if len(batch.Events) == 0 {
		return
	}

	jobBytes := 0
	for i := range batch.Events {
		if e := &batch.Events[i]; e.Topic == TopicJob && e.Type != EventJobUpdated {
			jobBytes += sizeof.Value(e.Payload.Job)
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.batches, l.jobBytes = append(l.batches, batch), append(l.jobBytes, jobBytes)
	l.totalJobBytes += jobBytes
	l.count += len(batch.Events)
	for (l.count > maxEvents || l.totalJobBytes > maxEventJobBytes) && len(l.batches) > 1 {
		oldest := &l.batches[0]
		l.count -= len(oldest.Events)
		l.floor = oldest.Index
		*oldest = EventBatch{} // release the rows while the backing array is still in use
		l.totalJobBytes -= l.jobBytes[0]
		l.batches, l.jobBytes = l.batches[1:], l.jobBytes[1:]
	}
}

// reset clears the buffer after a restore, which may have lowered the index.
func (l *eventLog) reset(prev, next *Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.batches, l.count = nil, 0
	l.jobBytes, l.totalJobBytes = nil, 0
	l.floor = max(l.floor, next.index, prev.index+1) // the restore takes an index that no entry has
	l.epoch++
}
