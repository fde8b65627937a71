package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// reportLoop sends allocation status updates to the leader and retries them until they are acknowledged.
func (l *Link) reportLoop(ctx context.Context) error {
	backoff := pause.Backoff{Initial: retryMin, Max: retryMax}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.runner.Reports():
		}
		for {
			err := l.report(ctx)
			if err == nil {
				backoff.Reset()
				break
			}
			wait := backoff.Next()
			wait = wait/2 + rand.N(wait)
			if e, ok := errors.AsType[*api.Error](err); ok && e.Code == api.CodeBusy {
				wait += e.RetryAfter // a busy leader has responded, so the connection is still open
			} else {
				wait += l.retrySpread()
			}
			l.log.Debug("status report failed", "error", err, "retry_in", wait)
			if err := pause.For(ctx, wait); err != nil {
				return err
			}
		}
	}
}

func (l *Link) report(ctx context.Context) error {
	seq, allocs := l.runner.TakeReport()
	prepared := l.prepared()
	if seq == 0 && len(prepared) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req := &api.ReportRequest{ClusterID: l.agent.ClusterID(), Report: state.NodeReport{
		NodeID: l.cfg.NodeID, Boot: l.agent.Boot(), Seq: seq, Allocs: allocs,
	}.Packed(), Prepared: prepared}
	var busy error
	err := l.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		_, err := peer.NodeReport(ctx, req)
		busy = err
		if errors.Is(err, api.ErrBusy) {
			return nil // the leader is busy, so trying another server does not help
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
	l.markFinished(allocs)
	return nil
}
