package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// termRetry is the delay before failed leader work is retried in the same term.
const termRetry = time.Second

// Leader returns the ID and the current address of the leader. Both are empty if this server knows of no leader.
func (c *Consensus) Leader() (id, addr string) {
	a, i := c.raft().LeaderWithID()
	if i == "" || c.trans.streams.suspension() != nil {
		return "", ""
	}
	return string(i), c.addressOf(string(i), string(a))
}

// IsLeader reports whether this server considers itself the leader. The result can be stale for up to the leader lease;
// see VerifyLeader.
func (c *Consensus) IsLeader() bool {
	return c.raft().State() == raft.Leader && c.trans.streams.suspension() == nil
}

// leaderTerm returns the term in which this server is the leader, or 0 if it is not the leader.
func (c *Consensus) leaderTerm() uint64 {
	for {
		// Raft leaves the Leader state before it increments the term. So if the term is the same before and after the
		// state was read as Leader, this server was the leader of that term.
		term := c.raft().CurrentTerm()
		if !c.IsLeader() {
			return 0
		}
		if c.raft().CurrentTerm() == term {
			return term
		}
	}
}

// LeaderChanges returns a channel that is signaled when leadership may have changed. Signals are coalesced, so the
// receiver must read the current state. Call stop to unsubscribe.
func (c *Consensus) LeaderChanges() (changes <-chan struct{}, stop func()) {
	ch := make(chan struct{}, 1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribers[ch] = struct{}{}
	return ch, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.subscribers, ch)
	}
}

// watchLeadership notifies subscribers of Raft's state and leader observations. Observations are dropped while one is
// pending, which is safe because subscribers read the current state.
func (c *Consensus) watchLeadership() {
	seen := make(chan raft.Observation, 1)
	o := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.RaftState, raft.LeaderObservation:
			return true
		}
		return false
	})
	r := c.raft()
	r.RegisterObserver(o)
	c.wg.Go(func() {
		defer r.DeregisterObserver(o)
		for {
			select {
			case <-seen:
				c.notifySubscribers()
			case <-c.closing.Done():
				c.notifySubscribers()
				return
			}
		}
	})
}

func (c *Consensus) notifySubscribers() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for ch := range c.subscribers {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}

// WhileLeader calls fn each time this server becomes the leader. The context of fn is canceled with the cause
// ErrTermOver when that leadership ends, and WhileLeader waits for fn to return before it starts the next term.
// Leadership that was lost and regained is a new term even if the gap was not observed.
//
// If fn returns nil, it is not called again in that term. If it returns an error, it is retried after a second, so that
// the cluster is not left with an idle leader. WhileLeader returns the cause of ctx when ctx is canceled, or ErrClosed.
func (c *Consensus) WhileLeader(ctx context.Context, fn func(ctx context.Context, term uint64) error) error {
	wake, stop := c.LeaderChanges()
	defer stop()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.closing, func() { cancel(ErrClosed) })()
	t := termRunner{leaderTerm: c.leaderTerm, wake: wake, log: c.log}
	done := make(chan error, 1)
	// Close waits for this goroutine, so Raft keeps running until fn has returned.
	if err := c.spawn(&c.leaderWork, func() { done <- t.run(ctx, fn) }); err != nil {
		return fmt.Errorf("serve as leader: %w", err)
	}
	return <-done
}

// termRunner runs the leader's work once per term.
type termRunner struct {
	leaderTerm func() uint64   // returns the term of the current leadership, or 0
	wake       <-chan struct{} // signaled when leadership may have changed
	log        hclog.Logger
}

func (t termRunner) run(ctx context.Context, fn func(context.Context, uint64) error) error {
	for {
		if term := t.leaderTerm(); term != 0 { // the same term continues after a suspension
			t.runTerm(ctx, term, fn)
			if ctx.Err() == nil {
				continue // the next term may already have started
			}
		}
		select {
		case <-t.wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// runTerm runs fn for one term. It returns once the term is over and fn has returned.
func (t termRunner) runTerm(ctx context.Context, term uint64, fn func(context.Context, uint64) error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(ErrTermOver)
	wg.Go(func() {
		for {
			err := fn(ctx, term)
			if err == nil || ctx.Err() != nil {
				return
			}
			termOver := t.leaderTerm() != term || errors.Is(err, ErrNotLeader) || errors.Is(err, ErrLeadershipLost)
			if !termOver {
				t.log.Error("leader work failed, retrying", "term", term, "error", err)
			}
			select {
			case <-time.After(termRetry):
			case <-ctx.Done():
				return
			}
		}
	})
	for t.leaderTerm() == term {
		select {
		case <-t.wake:
		case <-ctx.Done():
			return
		}
	}
}
