package logexport

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/tasklog"
)

const (
	// maxBatchBytes is below the default body limit of nginx, 1 MiB. A batch can exceed it by one line.
	maxBatchBytes = 512 << 10
	// minShareBytes is the least that a task may add to a batch.
	minShareBytes = 4 << 10
	// maxReadBytes limits the memory of a read, in which every byte may be a line.
	maxReadBytes = 32 << 10
	// recordOverhead and taskOverhead estimate the encoded size of a record without its text, and of a task's labels.
	recordOverhead, taskOverhead = 64, 512

	workRead = "read task logs to forward them"
)

// record is a line, or the marker of a gap.
type record struct {
	task   *task
	stream tasklog.Stream
	time   int64 // 0 for the time of sending
	text   []byte
	next   cursor // the task's cursor once the record is delivered

	lostBytes, rejectedLines int64 // the size of a gap
}

func (r *record) isGap() bool { return r.lostBytes > 0 || r.rejectedLines > 0 }

func sizeOf(records ...record) (bytes int) {
	for _, r := range records {
		bytes += len(r.text) + recordOverhead
	}
	return bytes
}

// collect reads the next batch, in which the records of a task are adjacent. Tasks get equal shares, starting with the
// one that has waited longest. err is about a log that is missing from the batch.
func (f *Forwarder) collect() (records []record, more bool, err error) {
	var waiting []*task
	for _, t := range f.tasks {
		if t.Cursor.Offsets != t.Sizes {
			waiting = append(waiting, t)
		}
	}
	slices.SortFunc(waiting, func(a, b *task) int { return cmp.Compare(a.turn, b.turn) })

	room := f.batchBytes
	for i, t := range waiting {
		if room <= 0 {
			return records, true, err
		}

		share := max(room/(len(waiting)-i), minShareBytes)
		own, readErr := f.read(t, share)
		if readErr != nil && !errors.Is(readErr, runtime.ErrNotFound) { // refresh notices a removal
			err = fmt.Errorf("allocation %s: %w", t.AllocID, readErr)
		}
		if size := sizeOf(own...); size > 0 {
			records = append(records, own...)
			room -= size + taskOverhead
			more = more || size >= share
		}
	}
	return records, more, err
}

// read returns the records after a task's cursor, until they fill room.
func (f *Forwarder) read(t *task, room int) (records []record, err error) {
	at := t.Cursor
	if t.removed {
		return t.gaps(&at, t.unsent()), nil
	}

	for room > 0 && at.Offsets != t.Sizes {
		batch, err := f.cfg.Source.ReadTaskLog(t.AllocID, t.Task, at.Offsets, min(room, maxReadBytes))
		if err != nil {
			return records, err
		}

		records = append(records, t.gaps(&at, batch.Skipped)...)
		for _, line := range batch.Lines {
			if room <= 0 {
				return records, nil
			}
			at.Offsets[line.Stream], at.Time = line.End, distinctTime(at.Time, line.Time)
			r := record{task: t, stream: line.Stream, time: at.Time, text: line.Text, next: at}
			records = append(records, r)
			room -= sizeOf(r)
		}

		at.Offsets = batch.Next
		if len(records) == 0 {
			t.Cursor = at
		} else {
			records[len(records)-1].next = at
		}
		if len(batch.Lines) == 0 {
			break
		}
	}
	return records, nil
}

// gaps moves a cursor past lost bytes, and returns their markers.
func (t *task) gaps(at *cursor, lost tasklog.Offsets) (markers []record) {
	for stream, bytes := range lost {
		if bytes > 0 {
			at.Offsets[stream] += bytes
			markers = append(markers, record{
				task: t, stream: tasklog.Stream(stream), next: *at, lostBytes: bytes,
				text: fmt.Appendf(nil, "[drover] %d bytes were deleted before they could be forwarded", bytes),
			})
		}
	}
	return markers
}

// distinctTime returns the timestamp of a line. Lines that were sampled together have the same time, but log stores
// sort by it and discard equal lines that share it. A clock that was set back is followed.
func distinctTime(previous, sampled int64) int64 {
	if sampled != 0 && sampled <= previous && previous-sampled < int64(time.Second) {
		return previous + 1
	}
	return sampled
}
