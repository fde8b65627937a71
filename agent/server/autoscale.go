package server

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/autoscale/load"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/backupleader"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolleader"
)

// scalingLoads is the autoscaler's view of each group after a round. A published value is never modified.
type scalingLoads map[autoscale.Key]*state.ScalingLoad

// autoscaler holds the state that the autoscaling loop keeps between rounds. A new leader starts without any.
type autoscaler struct {
	*term
	collector load.Collector
	histories map[autoscale.Key]*autoscale.History
	idle      map[autoscale.Key]*autoscale.Idle
	index     uint64 // of the snapshot that groups is from
	groups    []autoscale.Group
}

// autoscale adjusts the counts of the groups that have a scaling policy until ctx is canceled.
func (t *term) autoscale(ctx context.Context) error {
	a := &autoscaler{term: t}
	a.collector.Fetch = t.s.fetchLoad
	a.collector.Pause = func(k autoscale.Key) bool { return a.idle[k] != nil && a.idle[k].Pausing() }
	for {
		start := time.Now()
		if err := a.round(ctx); err != nil {
			return err
		}
		interval := load.Interval(t.s.store.Snapshot().NodeCount())
		if err := pause.For(ctx, max(interval-time.Since(start), interval/10)); err != nil {
			return err
		}
	}
}

// round measures every group once and commits the resulting changes.
func (a *autoscaler) round(ctx context.Context) error {
	snap := a.s.store.Snapshot()
	if snap.Index() != a.index {
		a.index, a.groups = snap.Index(), autoscale.Groups(snap)
	}
	start := time.Now()
	samples := a.collector.Collect(ctx, snap, a.groups)
	// Measuring takes time, so decide on the current state.
	snap, now := a.s.store.Snapshot(), a.clock.Now()
	decider := autoscale.NewDecider(snap, now)
	histories, loads := map[autoscale.Key]*autoscale.History{}, scalingLoads{}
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
	a.scalingLoads.Store(&loads)
	return ctx.Err()
}

// scale commits a change, if there is one. A change that lost a race is decided again in the next round.
func (a *autoscaler) scale(ctx context.Context, cmd *state.ScaleGroup, h *autoscale.History) error {
	if cmd == nil {
		return nil
	}
	cmd.Term = a.number
	log := a.log.With("namespace", cmd.Namespace, "job", cmd.JobID, "group", cmd.Group, "from", cmd.From, "to", cmd.To)
	switch _, _, err := a.s.commit(ctx, *cmd); {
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

// currentLoads returns the result of the last round. It is empty on a follower.
func (s *Server) currentLoads() scalingLoads {
	if t := s.term.Load(); t != nil {
		if loads := t.scalingLoads.Load(); loads != nil {
			return *loads
		}
	}
	return nil
}

// ScalingLoad returns the autoscaler's view of a group, or nil if this server has none.
func (s *Server) ScalingLoad(namespace, jobID, group string) *state.ScalingLoad {
	return s.currentLoads()[autoscale.Key{Namespace: namespace, Job: jobID, Group: group}]
}

// overview is like sched.Overview, but adds the autoscaler's problems, which are not part of the state.
func (s *Server) overview(
	snap *state.Snapshot, cluster state.ClusterHealth, visible func(namespace string) bool, now int64,
) *state.Overview {
	cluster.Conditions = s.serverConditions()
	loads := s.currentLoads()
	keys := slices.SortedFunc(maps.Keys(loads), func(a, b autoscale.Key) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Job, b.Job), cmp.Compare(a.Group, b.Group))
	})
	var problems []state.Problem
	for _, k := range keys {
		if len(loads[k].Problems) > 0 && visible(k.Namespace) {
			problems = append(problems, autoscale.Problems(snap, k, loads[k])...)
		}
	}
	problems = append(problems, s.clockProblems()...)
	problems = append(problems, s.verticalProblems(visible)...)
	problems = append(problems, poolleader.NameConflicts(snap, s.orphans(snap), visible)...)
	problems = append(problems, backupleader.Problems(snap, visible, s.Date())...)

	out := healthInput(snap, now).Overview(cluster, visible, problems)
	out.Warnings = append(out.Warnings, s.orphanWarning(snap, visible)...)
	if t := s.term.Load(); t != nil {
		out.Warnings = append(out.Warnings, t.pools.LossWarnings(snap, visible)...)
		out.Warnings = append(out.Warnings, t.upgrades.RestoreWarnings(snap)...)
		out.Warnings = append(out.Warnings, t.images.Warnings(visible)...)
	}
	out.Warnings = append(out.Warnings, images.PruneWarnings(snap)...)
	out.Warnings = append(out.Warnings, backup.LostImageWarnings(snap)...)
	out.Warnings = append(out.Warnings, backupleader.Warnings(snap, visible, s.Date())...)
	out.Warnings = append(out.Warnings, s.versionWarnings(snap)...)
	return out
}
