package gitleader

import (
	"context"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

const (
	pollInterval = time.Minute
	// statusInterval is how often the outcome of a deployment is derived while the forge shows it as pending.
	statusInterval = 2 * time.Second
	// Limits of the delay before a rejected commit or a commit status is retried.
	minRetry, maxRetry = 10 * time.Second, 10 * time.Minute
	// failureRefresh is how often a failure is stored again if only its text has changed.
	failureRefresh = 10 * time.Minute
)

// worker runs one source for as long as its settings do not change.
type worker struct {
	*Controller
	initial *state.StackSource
	cancel  context.CancelFunc
	done    chan struct{}
	wake    chan struct{}
	syncs   chan chan outcome

	// The worker's goroutine owns these fields. They only save work, so a new leader does without them.
	unrelated       *state.SourceRun // the newest commit that did not change the directory
	applyRetry      retry
	reportRetry     retry
	failureStoredAt time.Time
	pending         *state.StackSource // the source with the pending Report that the forge shows, if it shows one
}

// outcome is the result of a sync.
type outcome struct {
	run *state.SourceRun
	err error
}

// retry delays work that has failed.
type retry struct {
	backoff pause.Backoff
	at      time.Time
}

func newRetry() retry { return retry{backoff: pause.Backoff{Initial: minRetry, Max: maxRetry}} }

func (r *retry) delay()      { r.delayAtLeast(0) }
func (r *retry) isDue() bool { return !time.Now().Before(r.at) }

func (r *retry) delayAtLeast(d time.Duration) { r.at = time.Now().Add(max(d, r.backoff.Next())) }

func (c *Controller) start(src *state.StackSource) *worker {
	ctx, cancel := context.WithCancel(c.ctx)
	w := &worker{
		Controller: c, initial: src, cancel: cancel, applyRetry: newRetry(), reportRetry: newRetry(),
		done: make(chan struct{}), wake: make(chan struct{}, 1), syncs: make(chan chan outcome),
	}
	c.running.Go(func() {
		defer close(w.done)
		w.loop(ctx)
		w.closePending()
	})
	return w
}

// serves reports whether a source still has the settings with which the worker started.
func (w *worker) serves(src *state.StackSource) bool {
	return src.SettingsIndex == w.initial.SettingsIndex && src.Paused == w.initial.Paused
}

// source returns the current state and the worker's source, which is nil if the worker is about to be stopped.
func (w *worker) source() (*state.Snapshot, *state.StackSource) {
	snap := w.cfg.Snapshot()
	if src := snap.StackSource(w.initial.Namespace, w.initial.Name); isActive(snap, src) && w.serves(src) {
		return snap, src
	}
	return snap, nil
}

func (w *worker) loop(ctx context.Context) {
	poll := time.NewTimer(0)
	defer poll.Stop()
	afterError := pause.Backoff{Initial: minRetry, Max: pollInterval}

	for ctx.Err() == nil {
		var deploying <-chan time.Time
		if w.report(ctx) {
			deploying = time.After(statusInterval)
		}

		var reply chan outcome
		select {
		case <-ctx.Done():
			return
		case <-deploying:
			continue
		case <-poll.C:
		case <-w.wake:
		case reply = <-w.syncs:
		}
		if w.initial.Paused != "" {
			poll.Reset(pollInterval) // for the commit status
			continue
		}

		run, err := w.pollAndRecord(ctx, reply != nil)
		if reply != nil && ctx.Err() == nil {
			reply <- outcome{run, err}
		}
		if err != nil {
			poll.Reset(afterError.Next())
		} else {
			afterError.Reset()
			poll.Reset(w.untilNextPoll())
		}
	}
}

// untilNextPoll returns the interval of the polls, unless a rejected commit is retried earlier.
func (w *worker) untilNextPoll() time.Duration {
	if _, src := w.source(); src != nil && src.LastRun != nil && !src.LastRun.Applied {
		return min(pollInterval, max(minRetry, time.Until(w.applyRetry.at)))
	}
	return pollInterval
}

// pollAndRecord polls the source, and stores when a failure begins and ends.
func (w *worker) pollAndRecord(ctx context.Context, force bool) (run *state.SourceRun, err error) {
	err = panics.FromContext(ctx).Do("stack source", func() (err error) {
		run, err = w.poll(ctx, force)
		return err
	})
	_, src := w.source()
	switch {
	case err == nil && src != nil && src.Failure != nil:
		w.record(ctx, state.RecordStackSource{Failure: &state.SourceFailure{}})
		return run, nil
	case err == nil:
		return run, nil
	case src == nil || ctx.Err() != nil:
		return nil, w.interrupted(w.initial.Namespace, w.initial.Name)
	}

	old := src.Failure
	failure := &state.SourceFailure{Since: w.cfg.Now(), Error: capped.Text(err.Error(), maxError)}
	if old != nil {
		failure.Since = old.Since
	}
	isStale := old != nil && *old != *failure && (force || time.Since(w.failureStoredAt) >= failureRefresh)
	if old == nil || isStale {
		w.cfg.Logger.Warn("cannot sync a stack", "namespace", src.Namespace, "stack", src.Name, "error", failure.Error)
		w.record(ctx, state.RecordStackSource{Failure: failure})
		w.failureStoredAt = time.Now()
	}
	return nil, api.NewError(api.CodeConflict, "see "+wording.InlineCommand("stack status", src.Namespace, src.Name),
		"cannot sync stack %s: %s", src.Name, failure.Error)
}

func (w *worker) commit(ctx context.Context, cmd state.RecordStackSource) error {
	cmd.Namespace, cmd.Name, cmd.SettingsIndex = w.initial.Namespace, w.initial.Name, w.initial.SettingsIndex
	cmd.Term, cmd.Time = w.cfg.Term, w.cfg.Now()
	return w.cfg.Commit(ctx, cmd)
}

// record commits what a later poll derives again if it is not stored.
func (w *worker) record(ctx context.Context, cmd state.RecordStackSource) bool {
	err := w.commit(ctx, cmd)
	if err != nil && ctx.Err() == nil {
		w.cfg.Logger.Warn("cannot store the state of a stack's source", "stack", w.initial.Name, "error", err)
	}
	return err == nil
}
