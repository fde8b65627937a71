package server

import (
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// bigReport returns a report of n allocations with a description of the given size each.
func bigReport(n, bytes int) state.NodeReport {
	r := state.NodeReport{NodeID: nodeA, Boot: 1, Seq: 7}
	for range n {
		r.Allocs = append(r.Allocs, state.AllocReport{ID: "a", Status: state.ClientRunning,
			Description: strings.Repeat("x", bytes)})
	}
	return r
}

// TestReportsFitIntoEntries checks that no entry exceeds the log's limit and no allocation is dropped, whatever the
// size of the reports.
func TestReportsFitIntoEntries(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		tm := &term{reports: make(chan reportCall, 100), done: make(chan struct{})}
		reports := []state.NodeReport{bigReport(100, 100), bigReport(100, 20_000), bigReport(3, 400_000),
			bigReport(1, 10)}
		var callers, leader sync.WaitGroup
		committed, entries := 0, 0
		leader.Go(func() {
			var left []reportCall
			for {
				batch := left
				if len(batch) == 0 {
					select {
					case <-tm.done:
						return
					case c := <-tm.reports:
						batch = []reportCall{c}
					}
				}
				batch, left = tm.fillBatch(t.Context(), batch, minBatchDelay)
				var cmd state.Report
				for _, c := range batch {
					cmd.Nodes = append(cmd.Nodes, c.report)
					committed += len(c.report.Allocs)
					c.done <- reportResult{index: 1}
				}
				entries++
				if data, err := json.Marshal(cmd); err != nil || len(data) > consensus.MaxProposal-1024 {
					t.Errorf("an entry has %d bytes, %v", len(data), err)
				}
			}
		})
		for _, r := range reports {
			callers.Go(func() {
				if _, err := tm.report(t.Context(), r); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
		close(tm.done)
		leader.Wait()
		if committed != 204 || entries < 5 {
			t.Errorf("%d allocations in %d entries, want all 204", committed, entries)
		}
	})
}

// TestReportWhenTheTermEnds checks that waiting reports fail immediately when leadership is lost.
func TestReportWhenTheTermEnds(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		tm := &term{reports: make(chan reportCall, 1), done: make(chan struct{})}
		var wg sync.WaitGroup
		errs := make(chan error, 2)
		for range 2 { // one is queued but not committed, and the other finds the queue full
			wg.Go(func() {
				_, err := tm.report(t.Context(), bigReport(1, 1))
				errs <- err
			})
		}
		synctest.Wait()
		close(tm.done)
		wg.Wait()
		unknown, refused := 0, 0
		for range 2 {
			switch err := <-errs; {
			case errors.Is(err, api.ErrUnknownOutcome):
				unknown++
			case errors.Is(err, api.ErrNotLeader):
				refused++
			}
		}
		if unknown != 1 || refused != 1 {
			t.Errorf("unknown %d, refused %d; want one of each", unknown, refused)
		}
	})
}

// TestPendingReportsAreLimited checks that a busy leader rejects reports immediately, but accepts a single report above
// the limit.
func TestPendingReportsAreLimited(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		tm := &term{reports: make(chan reportCall, 10), done: make(chan struct{})}
		submit := func(n int) chan error {
			done := make(chan error, 1)
			go func() { // exits when the report returns
				_, err := tm.report(t.Context(), bigReport(n, 1))
				done <- err
			}()
			synctest.Wait()
			return done
		}
		first := submit(maxPendingAllocs + 1)
		second := submit(1)
		third := submit(maxPendingAllocs)
		for _, refused := range []chan error{second, third} {
			if err := <-refused; !errors.Is(err, api.ErrBusy) {
				t.Errorf("with %d pending: %v, want busy", maxPendingAllocs+1, err)
			}
		}
		for len(tm.reports) > 0 {
			for len(tm.reports) > 0 {
				(<-tm.reports).done <- reportResult{index: 1}
			}
			synctest.Wait()
		}
		if err := <-first; err != nil {
			t.Error(err)
		}
		last := submit(1)
		(<-tm.reports).done <- reportResult{index: 2}
		if err := <-last; err != nil {
			t.Errorf("after the others were committed: %v", err)
		}
	})
}

func TestBatchDelay(t *testing.T) {
	for last, want := range map[int]time.Duration{0: minBatchDelay, 1: minBatchDelay, 20: 40 * time.Millisecond,
		5000: maxBatchDelay} {
		if got := batchDelay(last); got != want {
			t.Errorf("after %d reports: %s, want %s", last, got, want)
		}
	}
}
