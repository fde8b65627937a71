package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// reportLoop hands what happens to the allocations to the leader. What was not confirmed is sent again.
func (l *Link) reportLoop(ctx context.Context) error {
	wait := retryMin
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.runner.Reports():
		}
		if err := l.gather(ctx); err != nil {
			return err
		}
		for {
			err := l.report(ctx)
			if err == nil {
				wait = retryMin
				break
			}
			l.log.Debug("report not taken", "error", err, "retry_in", wait)
			if err := pause.For(ctx, wait/2+rand.N(wait)); err != nil {
				return err
			}
			wait = min(2*wait, retryMax)
		}
	}
}

// gather lets news wait for more for as long as the servers want it, which those of earlier versions do while they
// place a lot: while nothing is said but that allocations run, and a report has room.
func (l *Link) gather(ctx context.Context) error {
	for began := time.Now(); ; {
		l.mu.Lock()
		left := l.orders.gather - time.Since(began)
		l.mu.Unlock()
		if left <= 0 {
			return nil
		}
		if _, allocs := l.runner.TakeReport(); !mayWait(allocs) {
			return nil
		}
		again := time.NewTimer(min(left, gatherLook))
		select {
		case <-ctx.Done():
		case <-l.runner.Reports():
		case <-again.C: // the servers may want it no more
		}
		again.Stop()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// mayWait reports whether news has room for more, and nobody has to do anything about it.
func mayWait(news []state.AllocReport) bool {
	return len(news) < runtime.MaxReport && !slices.ContainsFunc(news,
		func(r state.AllocReport) bool { return !r.Calm() })
}

func (l *Link) report(ctx context.Context) error {
	seq, allocs := l.runner.TakeReport()
	if seq == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req := &api.ReportRequest{ClusterID: l.agent.ClusterID(), Report: state.NodeReport{
		NodeID: l.cfg.NodeID, Boot: l.agent.Boot(), Seq: seq, Allocs: allocs,
	}.Packed()}
	var busy error
	err := l.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		_, err := peer.NodeReport(ctx, req)
		busy = err
		if errors.Is(err, api.ErrBusy) {
			return nil // the leader is, whoever is asked
		}
		return err
	})
	if err == nil {
		err = busy
	}
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}
	l.runner.AckReport(seq)
	l.ended(allocs)
	return nil
}
