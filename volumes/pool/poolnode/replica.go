package poolnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	// urgentInterval is the time between two transfers to the target of a move.
	urgentInterval = 250 * time.Millisecond
	// caughtUpWithin is the duration of a transfer after which a move can stop the volume's tasks.
	caughtUpWithin   = time.Second
	progressInterval = time.Second

	// responseTimeout covers the primary's snapshot, and stallTimeout a pause in the data.
	responseTimeout = 2 * time.Minute
	stallTimeout    = 30 * time.Second
)

// replicaState describes the transfers for one assignment.
type replicaState struct {
	due      time.Time     // of the next regular transfer
	took     time.Duration // the last transfer to the target of a move
	caughtUp bool
	started  bool
	complete string // ID of the snapshot with which the primary's history was last copied
	noSpace  error  // why a manual snapshot was left out
}

// beReplica pulls the primary's changes if they are due.
func (w *worker) beReplica(ctx context.Context) (next time.Duration, err error) {
	a := w.assignment
	if err := w.demote(ctx); err != nil {
		return 0, err
	}
	defer w.describeReplica()
	condition.ObserveVolume(ctx, a.Key, "replicate all snapshots", w.replica.noSpace)
	if a.PrimaryAddr == "" || a.Final != "" && a.Final == w.replica.complete {
		return refreshInterval, nil
	}
	interval := a.Policy.Interval()
	if !a.Urgent && a.Final == "" {
		w.replica.took, w.replica.caughtUp = 0, false
		if wait := min(time.Until(w.replica.due), time.Until(w.asOf.Add(interval))); wait > 0 {
			return min(wait, refreshInterval), nil
		}
	}
	if !w.replica.started { // the primary may take long to respond
		w.replica.started = true
		w.report(0, 0)
	}
	start := time.Now()
	if err := w.replicate(ctx); errors.Is(err, errUnitChanged) {
		return urgentInterval, nil
	} else if err != nil {
		if ctx.Err() == nil {
			w.m.counters.failures.Add(1)
		}
		return 0, replicationError(err)
	}
	w.replica.due = start.Add(interval)
	if a.Urgent || a.Final != "" {
		took, before := time.Since(start), w.replica.took
		w.replica.caughtUp = w.replica.caughtUp || took < caughtUpWithin || before > 0 && took > before*3/4
		w.replica.took = took
		return urgentInterval, nil
	}
	return min(max(time.Until(w.replica.due), interval/10), refreshInterval), nil
}

func (w *worker) describeReplica() {
	current, ok := w.disk.Replicated()
	w.status.Ready = ok && !w.disk.Primary && w.record.Lost == "" && w.record.Generation > 0 && !w.leftBehind()
	w.status.Mismatch = w.record.Mismatch
	w.status.CaughtUp, w.status.Snapshot = w.replica.caughtUp, ""
	w.status.Copied, w.status.Total = 0, 0
	if w.status.Ready && current.ID == w.replica.complete {
		w.status.Snapshot = current.ID
	}
}

// report publishes the status in the middle of a transfer.
func (w *worker) report(copied, total int64) {
	w.describeReplica()
	w.describe()
	w.status.Copied, w.status.Total = copied, total
	w.publish(nil)
}

// progress returns a pool.PullOptions.Progress that reports a long transfer.
func (w *worker) progress() func(copied, total int64) {
	reported := time.Now()
	return func(copied, total int64) {
		if time.Since(reported) >= progressInterval {
			reported = time.Now()
			w.report(copied, total)
		}
	}
}

func replicationError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("replicate from the primary node: %w", err)
}

// finishTransfer does what remains once the replica has the primary's present state.
func (w *worker) finishTransfer(ctx context.Context, pulled pool.Pulled) error {
	opts := pool.PullOptions{Progress: w.progress()}
	err := w.copyHistory(ctx, pulled.History, opts)

	// A snapshot that does not fit prevents a move, but must not make the replica unusable for a failover.
	var noSpace error
	if moving := w.assignment.Urgent || w.assignment.Final != ""; !moving && errors.Is(err, pool.ErrNoSpace) {
		noSpace, err = err, nil
	}
	if err := errors.Join(err, w.refresh(ctx)); err != nil {
		return err
	}

	w.replica.complete, w.replica.noSpace = pulled.ID, noSpace
	if noSpace != nil {
		w.replica.complete = ""
	}
	return w.compare(ctx)
}

// copyHistory gives the replica the primary's snapshots. If a manual one does not fit, it copies the others and returns
// pool.ErrNoSpace.
func (w *worker) copyHistory(ctx context.Context, theirs []pool.Snapshot, opts pool.PullOptions) error {
	ours := w.disk.History()
	if err := w.followRetention(ctx, ours, theirs); err != nil {
		return err
	}

	var noSpace error
	have := snapshotIDs(ours)
	for _, s := range slices.Backward(theirs) {
		// A scheduled snapshot that was copied before has been deleted here to free space.
		if slices.Contains(have, s.ID) || s.Kind == pool.Scheduled && w.onPrimary(s) {
			continue
		}
		switch err := w.pool.PullHistory(ctx, w.id, s, w.source, opts); {
		case err == nil, errors.Is(err, api.ErrNotFound): // deleted on the primary, since it was listed
		case !errors.Is(err, pool.ErrNoSpace):
			return err
		case s.Kind != pool.Scheduled:
			noSpace = err
		}
	}
	w.record.History, w.record.HistoryOf = snapshotIDs(theirs), w.assignment.Generation
	return errs.First(w.save(ctx), noSpace)
}

// followRetention deletes the snapshots that the primary has deleted, and copies the retention of the others. It
// deletes a snapshot that a user has taken only if the same primary had it before.
func (w *worker) followRetention(ctx context.Context, ours, theirs []pool.Snapshot) error {
	ids := snapshotIDs(theirs)
	for _, s := range ours {
		var err error
		switch i := slices.Index(ids, s.ID); {
		case i >= 0 && theirs[i].Retention != s.Retention:
			err = w.pool.SetRetention(ctx, w.id, s.Name, theirs[i].Retention)
		case i < 0 && (s.Kind == pool.Scheduled || w.onPrimary(s)):
			err = w.pool.DeleteSnapshot(ctx, w.id, s.Name)
		}
		if err != nil && !errors.Is(err, pool.ErrNotFound) {
			return err
		}
	}
	return nil
}

// source requests a delta from the primary.
func (w *worker) source(ctx context.Context, req *pool.Request) (io.ReadCloser, error) {
	a := w.assignment
	ctx, cancel := context.WithCancelCause(ctx)
	r := &deltaBody{ctx: ctx, cancel: cancel, counters: &w.m.counters}
	r.timer = time.AfterFunc(responseTimeout, func() { cancel(errStalled) })
	defer r.timer.Stop()
	var err error
	r.body, err = w.m.cfg.Peers.To(w.primaryAddr).ReadPoolDelta(ctx, w.id, &api.PoolDeltaRequest{
		Receiver: w.m.cfg.NodeID, Generation: a.Generation,
		Snapshot: req.Snapshot, Bases: req.Bases, HashBlock: req.HashBlock, Hashes: req.Hashes,
	})
	if err != nil {
		defer cancel(nil)
		return nil, r.explain(err)
	}
	return r, nil
}

var errStalled = errors.New("the primary node has stopped responding")

// deltaBody is a response that fails if the primary stalls.
type deltaBody struct {
	body     io.ReadCloser
	ctx      context.Context
	cancel   context.CancelCauseFunc
	timer    *time.Timer
	counters *counters
}

// Read implements io.Reader.
func (r *deltaBody) Read(p []byte) (int, error) {
	r.timer.Reset(stallTimeout)
	defer r.timer.Stop()
	n, err := r.body.Read(p)
	r.counters.received.Add(uint64(n))
	return n, r.explain(err)
}

func (r *deltaBody) explain(err error) error {
	if err != nil && errors.Is(context.Cause(r.ctx), errStalled) {
		return errStalled
	}
	return err
}

// Close implements io.Closer.
func (r *deltaBody) Close() error {
	defer r.cancel(nil)
	// Reading the end of a complete response lets the next request reuse the connection.
	r.timer.Reset(time.Second)
	defer r.timer.Stop()
	_, _ = io.CopyN(io.Discard, r.body, 64)
	return r.body.Close()
}
