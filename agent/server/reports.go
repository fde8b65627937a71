package server

import (
	"context"
	"errors"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/state"
)

const (
	// minBatchDelay is how long the first report of a batch waits for others, so that one fsync serves them all. After
	// a large batch the delay is two milliseconds per report, up to maxBatchDelay, because with thousands of nodes the
	// cost per entry exceeds the cost of its content.
	minBatchDelay = 3 * time.Millisecond
	maxBatchDelay = 50 * time.Millisecond
	// maxBatchBytes limits the size of the reports in one entry.
	maxBatchBytes = consensus.MaxProposal / 2
	// maxPendingAllocs limits the allocations in uncommitted reports to about one second's worth. Further reports are
	// rejected as busy; otherwise nodes would time out and resend reports that are still queued.
	maxPendingAllocs = 50_000
)

// reportCall is one node's report, waiting to be committed in a batch.
type reportCall struct {
	report state.NodeReport
	size   int // encoded size in bytes
	done   chan reportResult
}

// reportResult is the result of a reportCall.
type reportResult struct {
	index uint64
	err   error
}

// batchReports commits node reports, combining those that arrive within a few milliseconds.
func (t *term) batchReports(ctx context.Context) error {
	var overflow, last []reportCall
	for {
		batch := overflow
		if len(batch) == 0 {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case c := <-t.reports:
				batch = []reportCall{c}
			}
		}
		batch, overflow = t.fillBatch(ctx, batch, batchDelay(len(last)))
		t.commitReports(ctx, batch)
		last = batch
	}
}

// batchDelay returns how long to collect reports after a batch of the given size.
func batchDelay(last int) time.Duration {
	return min(max(minBatchDelay, 2*time.Duration(last)*time.Millisecond), maxBatchDelay)
}

// fillBatch adds reports to batch until wait elapses or the entry is full. overflow holds the report that did not fit.
func (t *term) fillBatch(ctx context.Context, batch []reportCall, wait time.Duration) (full, overflow []reportCall) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for size := batch[0].size; ; {
		select {
		case c := <-t.reports:
			if size += c.size; size > maxBatchBytes {
				return batch, []reportCall{c}
			}
			batch = append(batch, c)
		case <-timer.C:
			return batch, nil
		case <-ctx.Done():
			return batch, nil
		}
	}
}

func (t *term) commitReports(ctx context.Context, batch []reportCall) {
	nodes := make([]state.NodeReport, len(batch))
	for i, c := range batch {
		nodes[i] = c.report
	}
	now := t.clock.Now()
	_, index, err := t.s.commit(ctx, state.PackReports(nodes, now))
	if errors.Is(err, state.ErrLimit) { // widely spread timestamps can make the packed form larger
		_, index, err = t.s.commit(ctx, state.Report{Nodes: nodes, Time: now})
	}
	for _, c := range batch {
		c.done <- reportResult{index: index, err: err} // buffered: the caller may have gone
	}
}

// report commits a node's report as part of a batch, unless too many reports are pending.
func (t *term) report(ctx context.Context, r state.NodeReport) (uint64, error) {
	n := int64(r.Len())
	if waiting := t.pendingAllocs.Add(n); waiting > maxPendingAllocs && waiting > n {
		t.pendingAllocs.Add(-n)
		return 0, api.NewError(api.CodeBusy, "retry the report shortly",
			"the leader is busy committing reports for %d allocations", waiting-n)
	}
	defer t.pendingAllocs.Add(-n)
	return t.submitReport(ctx, r)
}

// submitReport queues a report and waits until it is committed. It splits a report that is too large for one entry.
func (t *term) submitReport(ctx context.Context, r state.NodeReport) (uint64, error) {
	size := r.Size()
	if n := r.Len() / 2; n > 0 && size > maxBatchBytes {
		r = r.Unpacked()
		first, second := r, r
		first.Allocs, second.Allocs = r.Allocs[:n], r.Allocs[n:]
		if index, err := t.submitReport(ctx, first.Packed()); err != nil {
			return index, err
		}
		return t.submitReport(ctx, second.Packed())
	}
	c := reportCall{report: r, size: size, done: make(chan reportResult, 1)}
	select {
	case t.reports <- c:
	case <-t.done:
		return 0, api.ErrNotLeader
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	select {
	case d := <-c.done:
		return d.index, d.err
	case <-t.done:
	case <-ctx.Done():
	}
	return 0, api.ErrUnknownOutcome
}
