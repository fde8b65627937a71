package failover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/internal/pause"
)

const (
	// stalledAfter is how long a request may make no progress before its server is probed, again and again.
	stalledAfter = 2 * time.Second
	// stalledProbe is how long the server of a stalled request has for a probe before other servers are considered.
	stalledProbe = 3 * time.Second
)

// errAbandoned ends a request at a server that was replaced by another.
var errAbandoned = errors.New("another server is used from now on")

// watch ends a request whose server has failed without closing the connection.
type watch struct {
	t      *Transport
	addr   string
	policy policy
	ctx    context.Context // of the request
	cancel context.CancelCauseFunc
}

// waiting probes the server from stalledAfter on, until stop is called.
func (w *watch) waiting() (stop func()) {
	ctx, cancel := context.WithCancel(w.ctx)
	timer := time.AfterFunc(stalledAfter, func() {
		for !w.abandon(ctx) && pause.For(ctx, stalledAfter) == nil {
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}

// abandon ends the request if its server fails a probe and a better one exists.
func (w *watch) abandon(ctx context.Context) bool {
	if len(w.t.candidates(nil)) < 2 {
		return false
	}
	own := w.t.probe(ctx, w.addr, stalledProbe)
	if own.healthy {
		w.t.refresh(own)
		return false
	}
	if own.err == nil && w.policy.write { // the server will say what became of the write
		return false
	}
	w.t.suspect(w.addr)
	other, err := w.t.server(ctx, []string{w.addr})
	if err != nil || other == w.addr || ctx.Err() != nil {
		return false
	}
	why := "stopped responding"
	if own.err == nil {
		why = "has lost the leader"
		if !w.t.probe(ctx, other, stalledProbe).healthy {
			return false
		}
	}
	w.cancel(fmt.Errorf("%s %s; %w", w.addr, why, errAbandoned))
	return true
}

// explain replaces "context canceled" by the reason.
func (w *watch) explain(err error) error {
	if cause := context.Cause(w.ctx); errors.Is(cause, errAbandoned) {
		return cause
	}
	return err
}
