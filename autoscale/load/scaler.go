package load

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// Config connects a Scaler to the leader's term.
type Config struct {
	Snapshot func() *state.Snapshot
	Term     uint64
	Now      func() int64 // cluster time
	Fetch    FetchFunc
	Commit   func(context.Context, state.Command) error
	// NewGrant returns the function that decides how far tasks may grow in one round.
	NewGrant func(snap *state.Snapshot, now int64) autoscale.GrowthLimit
	Log      hclog.Logger
}

// Scaler runs the autoscaling loops of one term, and keeps the results of their last rounds. The zero value is ready to
// use.
type Scaler struct {
	loads    atomic.Pointer[Loads]
	problems atomic.Pointer[[]state.Problem] // of vertical scaling
}

// Loads is the autoscaler's view of each group after a round. A published value is never modified.
type Loads map[autoscale.Key]*state.ScalingLoad

// Loads returns the result of the last round of ScaleHorizontally.
func (s *Scaler) Loads() Loads {
	if loads := s.loads.Load(); loads != nil {
		return *loads
	}
	return nil
}

// autoscaler holds the state that the autoscaling loop keeps between rounds. A new leader starts without any.
type autoscaler struct {
	Config
	results   *Scaler
	collector Collector
	histories map[autoscale.Key]*autoscale.History
	idle      map[autoscale.Key]*autoscale.Idle
	index     uint64 // of the snapshot that groups is from
	groups    []autoscale.Group
}

// ScaleHorizontally adjusts the counts of the groups that have a scaling policy until ctx is canceled.
func (s *Scaler) ScaleHorizontally(ctx context.Context, cfg Config) error {
	a := &autoscaler{Config: cfg, results: s}
	a.collector.Fetch = cfg.Fetch
	a.collector.Pause = func(k autoscale.Key) bool { return a.idle[k] != nil && a.idle[k].Pausing() }
	for {
		start := time.Now()
		if err := a.round(ctx); err != nil {
			return err
		}
		interval := Interval(cfg.Snapshot().NodeCount())
		if err := pause.For(ctx, max(interval-time.Since(start), interval/10)); err != nil {
			return err
		}
	}
}

// round measures every group once and commits the resulting changes.
func (a *autoscaler) round(ctx context.Context) error {
	snap := a.Snapshot()
	if snap.Index() != a.index {
		a.index, a.groups = snap.Index(), autoscale.Groups(snap)
	}
	start := time.Now()
	samples := a.collector.Collect(ctx, snap, a.groups)
	// Measuring takes time, so decide on the current state.
	snap, now := a.Snapshot(), a.Now()
	decider := autoscale.NewDecider(snap, now)
	histories, loads := map[autoscale.Key]*autoscale.History{}, Loads{}
	idle := map[autoscale.Key]*autoscale.Idle{}
	for i, measured := range a.groups {
		key := measured.Key()
		h := cmp.Or(a.histories[key], new(autoscale.History))
		histories[key] = h
		j := snap.Job(key.Namespace, key.Job)
		if j == nil || j.JobModifyIndex != measured.Job.JobModifyIndex {
			continue // the sample may belong to another policy
		}
		g := autoscale.Group{Job: j, TaskGroup: j.Group(key.Group)}
		samples[i].Time = now
		h.Observe(g.Scaling.Policy, g.Count(), samples[i])
		decision := decider.Decide(g, h)
		idle[key] = cmp.Or(a.idle[key], new(autoscale.Idle))
		decider.DecideIdle(g, idle[key], &samples[i], time.Since(start), &decision)
		loads[key] = &decision.Load
		if err := a.scale(ctx, decision.Command, h); err != nil {
			return err
		}
	}
	a.histories, a.idle = histories, idle
	a.results.loads.Store(&loads)
	return ctx.Err()
}

// scale commits a change, if there is one. A change that lost a race is decided again in the next round.
func (a *autoscaler) scale(ctx context.Context, cmd *state.ScaleGroup, h *autoscale.History) error {
	if cmd == nil {
		return nil
	}
	cmd.Term = a.Term
	log := a.Log.With("namespace", cmd.Namespace, "job", cmd.JobID, "group", cmd.Group, "from", cmd.From, "to", cmd.To)
	switch err := a.Commit(ctx, *cmd); {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, state.ErrStaleTerm):
		return err
	case err != nil:
		// No condition: the decision has checked the limits, so the job or the leader has just changed.
		log.Warn("cannot scale a task group", "error", err)
	default:
		log.Info("scaled a task group", "reason", cmd.Message)
		h.Scaled(cmd.To)
	}
	return nil
}
