package logexport

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/drover-io/drover/internal/pause"
)

const (
	// maxIsolated is the number of a task's rejected lines that are singled out in one batch. Its further rejected
	// requests are dropped whole, so that a backlog that the receiver finds too old does not take a request per line.
	maxIsolated = 16
	// serverErrorRetries is how often a line is sent again after a 500, which is also the status of brief faults.
	serverErrorRetries = 2
)

var errReplaced = errors.New("the destination has changed")

// delivery sends one batch.
type delivery struct {
	*Forwarder
	dropped   map[*task]int // number of rejected requests that were replaced by a marker
	rejection error         // why lines of the batch were rejected
}

// deliver sends records in order. If the receiver objects to their content, it sends each half separately.
func (d *delivery) deliver(ctx context.Context, records []record) error {
	err := d.send(ctx, records)
	refused, ok := errors.AsType[*refusal](err)
	switch {
	case !ok || !refused.ofContent():
		return err
	case len(records) == 0: // some receivers require a line
		return nil
	}

	t := records[0].task
	hopeless := d.dropped[t] >= maxIsolated && t == records[len(records)-1].task
	if refused.status == http.StatusRequestEntityTooLarge {
		d.batchBytes = min(d.batchBytes, max(sizeOf(records...)/2, minShareBytes))
		hopeless = false
	}
	if len(records) == 1 || hopeless {
		return d.drop(ctx, records, refused)
	}

	half := len(records) / 2
	if err := d.deliver(ctx, records[:half]); err != nil {
		return err
	}
	return d.deliver(ctx, records[half:])
}

// drop replaces rejected records of one task with a marker. If the receiver rejects that too, the records were not the
// cause, and the cursor stays before them.
func (d *delivery) drop(ctx context.Context, records []record, refused *refusal) error {
	last := records[len(records)-1]
	d.endTurn(last.task)

	mayBeBrief := refused.status == http.StatusInternalServerError && len(d.dropped) == 0
	for i := 0; mayBeBrief && i < serverErrorRetries; i++ {
		if err := pause.For(ctx, pollInterval); err != nil {
			return err
		}
		err := d.send(ctx, records)
		if again, ok := errors.AsType[*refusal](err); !ok || !again.ofContent() {
			return err
		}
	}

	marker := record{task: last.task, stream: last.stream, next: last.next, rejectedLines: int64(len(records))}
	marker.text = fmt.Appendf(nil, "[drover] lines rejected with status %d: %d", refused.status, len(records))
	for _, r := range records {
		marker.lostBytes += r.lostBytes
	}
	if err := d.send(ctx, []record{marker}); err != nil {
		return err
	}

	d.dropped[last.task]++
	d.rejection = fmt.Errorf("some lines were dropped: %w", refused)
	return nil
}

// send makes one request, and advances the cursors if it succeeds.
func (d *delivery) send(ctx context.Context, records []record) error {
	if d.cfg.Version() != d.version {
		return errReplaced
	}
	partial, err := d.client.export(ctx, d.encode(records))
	if err != nil {
		return err
	}

	var lines int64
	for _, r := range records {
		r.task.Cursor = r.next
		d.endTurn(r.task)
		if r.isGap() {
			d.cfg.LostBytes.Add(float64(r.lostBytes))
			d.cfg.Rejected.Add(float64(r.rejectedLines))
		} else {
			lines++
		}
	}
	d.dirty = true
	d.backoff.Reset()

	// The receiver does not say which lines it has rejected, and the request must not be repeated.
	rejected := min(max(partial.GetRejectedLogRecords(), 0), lines)
	d.cfg.Accepted.Add(float64(lines - rejected))
	d.cfg.Rejected.Add(float64(rejected))
	if rejected > 0 {
		d.rejection = &refusal{status: http.StatusOK, detail: d.client.hide(partial.GetErrorMessage())}
	}
	return nil
}

// endTurn moves a task behind all others.
func (f *Forwarder) endTurn(t *task) {
	f.turns++
	t.turn = f.turns
}
