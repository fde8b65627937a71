package failover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/internal/pause"
)

const (
	// stallTimeout is how long a request may make no progress before its server is probed. It is also the interval
	// between further probes.
	stallTimeout = 2 * time.Second
	// stallProbeTimeout is how long the server of a stalled request has to respond to a probe before other servers are
	// considered.
	stallProbeTimeout = 3 * time.Second
)

// errAbandoned is the cancellation cause of a request whose server was replaced by another.
var errAbandoned = errors.New("switching to another server")

// watchdog cancels a request whose server has failed without closing the connection.
type watchdog struct {
	t      *Transport
	addr   string
	policy policy
	ctx    context.Context // the request's context
	cancel context.CancelCauseFunc
}

// start probes the server every stallTimeout until stop is called.
func (w *watchdog) start() (stop func()) {
	ctx, cancel := context.WithCancel(w.ctx)
	timer := time.AfterFunc(stallTimeout, func() {
		for !w.abandon(ctx) && pause.For(ctx, stallTimeout) == nil {
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}

// abandon cancels the request if its server fails a probe and a better server exists. It reports whether it did.
func (w *watchdog) abandon(ctx context.Context) bool {
	if len(w.t.candidates(nil)) < 2 {
		return false
	}
	current := w.t.probe(ctx, w.addr, stallProbeTimeout)
	if current.healthy {
		w.t.refresh(current)
		return false
	}
	if current.err == nil && w.policy.write { // the server will report the outcome of the write
		return false
	}
	w.t.suspect(w.addr)
	other, err := w.t.server(ctx, []string{w.addr})
	if err != nil || other == w.addr || ctx.Err() != nil {
		return false
	}
	reason := "stopped responding"
	if current.err == nil {
		reason = "lost contact with the leader"
		if !w.t.probe(ctx, other, stallProbeTimeout).healthy {
			return false
		}
	}
	w.cancel(fmt.Errorf("%s %s; %w", w.addr, reason, errAbandoned))
	return true
}

// cause returns the reason for abandoning the request, if it was abandoned, and err otherwise.
func (w *watchdog) cause(err error) error {
	if cause := context.Cause(w.ctx); errors.Is(cause, errAbandoned) {
		return cause
	}
	return err
}
