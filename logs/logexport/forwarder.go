package logexport

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/tasklog"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	pollInterval = time.Second
	// backlogInterval separates the batches of a backlog, so that a noisy task cannot occupy a core.
	backlogInterval = 25 * time.Millisecond
	saveInterval    = 5 * time.Second
	maxBackoff      = 15 * time.Second
	// rejectionLasts is how long rejected lines count as a failure if no other line follows them.
	rejectionLasts = time.Minute
	// drainTimeout is how long the removal of an allocation waits for its lines to be delivered.
	drainTimeout = 10 * time.Second
)

// Source reads the logs of a node. It is implemented by *runtime.Runner.
type Source interface {
	TaskLogs() []tasklog.Info
	ReadTaskLog(allocID, task string, from tasklog.Offsets, budget int) (tasklog.Batch, error)
}

// Config configures a Forwarder.
type Config struct {
	NodeID, NodeName string
	Source           Source
	File             string // stores the cursors

	Version     func() uint64 // changes with the destination; 0 if there is none
	Destination func(context.Context) (*api.LogDestination, error)
	Services    func() *state.NetTable // may return nil
	Dial        func(ctx context.Context, addr string) (net.Conn, error)
	Proxy       func(*http.Request) (*url.URL, error) // may be nil

	Accepted, Rejected prometheus.Counter // count lines
	LostBytes          prometheus.Counter // counts output that left the node before it was sent
	Logger             hclog.Logger
}

// Forwarder sends task logs to the cluster's destination. Only Drain and Backlog may be called while it runs.
type Forwarder struct {
	cfg     Config
	backlog atomic.Pointer[backlog]

	tasks   map[taskKey]*task
	turns   uint64 // see task.turn
	dirty   bool   // tasks differs from the file
	savedAt time.Time

	session
}

// session is the state of the delivery to one version of the destination.
type session struct {
	version    uint64
	client     *client // nil until the destination has been fetched
	reached    bool    // the receiver has responded as one
	batchBytes int
	backoff    pause.Backoff
	failure    error // why the next attempt waits for retryAt
	retryAt    time.Time
	rejectedAt time.Time // when the receiver last rejected a line
	warnedAt   time.Time
}

// New returns a Forwarder.
func New(cfg Config) *Forwarder {
	f := &Forwarder{cfg: cfg, tasks: map[taskKey]*task{}}
	f.backlog.Store(&backlog{})
	return f
}

// Run forwards logs until ctx is canceled.
func (f *Forwarder) Run(ctx context.Context) error {
	if err := f.load(); err != nil {
		f.cfg.Logger.Warn("cannot read the log cursors; forwarding all logs again", "error", err)
	}

	for wait := pollInterval; pause.Aligned(ctx, wait) == nil; {
		wait = pollInterval
		if f.step(ctx) {
			wait = backlogInterval
		}
		if time.Since(f.savedAt) >= saveInterval {
			condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "save the log cursors", f.save())
		}
	}

	f.startSession(ctx, 0)
	if err := f.save(); err != nil {
		f.cfg.Logger.Warn("cannot save the log cursors; some lines will be forwarded again", "error", err)
	}
	return ctx.Err()
}

// step makes one attempt if it is due, and reports whether more lines are ready.
func (f *Forwarder) step(ctx context.Context) (more bool) {
	if version := f.cfg.Version(); version != f.version {
		f.startSession(ctx, version)
	}
	if f.version == 0 {
		return false
	}

	f.refresh()
	if time.Now().Before(f.retryAt) {
		f.report(ctx, f.failure) // a long Retry-After must raise the condition too
		return false
	}

	err := panics.FromContext(ctx).Do("otlp", func() (err error) {
		more, err = f.attempt(ctx)
		return err
	})
	if err == nil || ctx.Err() != nil || errors.Is(err, errReplaced) {
		return more
	}

	wait := f.backoff.Next()
	wait -= rand.N(wait / 2) // all nodes see an outage at the same time
	if refused, ok := errors.AsType[*refusal](err); ok {
		wait = max(wait, refused.retryAfter)
	}
	f.failure, f.retryAt = err, time.Now().Add(wait)
	f.report(ctx, err)
	return false
}

// startSession forgets the previous destination and its failures.
func (f *Forwarder) startSession(ctx context.Context, version uint64) {
	if f.client != nil {
		f.client.transport.CloseIdleConnections()
	}
	f.session = session{
		version: version, batchBytes: maxBatchBytes, backoff: pause.Backoff{Initial: pollInterval, Max: maxBackoff},
	}

	f.backlog.Store(&backlog{})
	f.report(ctx, nil)
	condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, workRead, nil)
}

// attempt delivers one batch.
func (f *Forwarder) attempt(ctx context.Context) (more bool, err error) {
	if f.client == nil {
		to, err := f.cfg.Destination(ctx)
		if err != nil {
			return false, fmt.Errorf("cannot fetch the log settings: %w", err)
		}
		f.client = newClient(f.cfg, to)
	}

	records, more, err := f.collect()
	condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, workRead, err)

	// An empty request reveals a wrong setting before any task writes a line.
	d := delivery{Forwarder: f, dropped: map[*task]int{}}
	if len(records) > 0 || !f.reached {
		if err := d.deliver(ctx, records); err != nil {
			return false, err
		}
		f.reached = true
		f.batchBytes = min(f.batchBytes+f.batchBytes/16, maxBatchBytes)
	}

	if d.rejection != nil {
		f.rejectedAt = time.Now()
	}
	if len(records) > 0 || time.Since(f.rejectedAt) > rejectionLasts {
		f.report(ctx, d.rejection)
	}
	return more, nil
}

// report records the result of an attempt. The receiver's own message may quote a task's output, so it is not part of
// the condition, which all namespaces see.
func (f *Forwarder) report(ctx context.Context, err error) {
	condition.Observe(ctx, state.ConditionLogForwardingFailing, "", err)
	if err == nil || time.Since(f.warnedAt) < time.Minute {
		return
	}

	f.warnedAt = time.Now()
	args := []any{"error", err}
	if refused, ok := errors.AsType[*refusal](err); ok && refused.detail != "" {
		args = append(args, "response", refused.detail)
	}
	f.cfg.Logger.Warn("cannot forward task logs", args...)
}

// Drain waits briefly until the output of an allocation that is about to be removed has been delivered. If that fails,
// it still waits until the size of the output is known, so that the gap can be marked.
func (f *Forwarder) Drain(ctx context.Context, allocID string) {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()

	for start := time.Now(); f.cfg.Version() != 0 && pause.For(ctx, pollInterval) == nil; {
		b := f.backlog.Load()
		done := !b.allocs[allocID] || time.Since(start) >= drainTimeout
		if done && b.at.After(start) {
			return
		}
	}
}

// Backlog returns the number of bytes that tasks have written and the receiver has not accepted.
func (f *Forwarder) Backlog() int64 { return f.backlog.Load().bytes }
