package load

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// shrinkCheckInterval is how often the leader reads the usage history of the tasks that may shrink.
const shrinkCheckInterval = 30 * time.Minute

// verticalScaler holds the state that vertical scaling keeps between rounds. A new leader starts without any.
type verticalScaler struct {
	Config
	results   *Scaler
	collector Collector
	pressures map[autoscale.ResourceKey]autoscale.Pressure
	index     uint64 // of the snapshot that groups is from
	groups    []autoscale.Group
}

// ScaleVertically adjusts the resources of the tasks that have a scaling block until ctx is canceled.
func (s *Scaler) ScaleVertically(ctx context.Context, cfg Config) error {
	v := &verticalScaler{Config: cfg, results: s, collector: Collector{Fetch: cfg.Fetch}}
	for checked := time.Now(); ; {
		err := v.grow(ctx)
		if err == nil && time.Since(checked) >= shrinkCheckInterval {
			checked, err = time.Now(), v.shrink(ctx)
		}
		if err == nil {
			err = pause.Aligned(ctx, Interval(cfg.Snapshot().NodeCount()))
		}
		if err != nil {
			return err
		}
	}
}

// refresh returns the current state and updates groups.
func (v *verticalScaler) refresh() *state.Snapshot {
	snap := v.Snapshot()
	if snap.Index() != v.index {
		v.index, v.groups = snap.Index(), autoscale.VerticalGroups(snap)
	}
	return snap
}

// grow measures every task once and raises the resources that are running out.
func (v *verticalScaler) grow(ctx context.Context) error {
	snap := v.refresh()
	allocs := make([][]*state.Alloc, len(v.groups))
	for i, g := range v.groups {
		allocs[i] = autoscale.CurrentAllocs(snap, g)
	}
	used, now := v.collector.CollectTasks(ctx, snap, slices.Concat(allocs...)), v.Now()
	pressures := map[autoscale.ResourceKey]autoscale.Pressure{}
	grant := v.NewGrant(v.Snapshot(), now)
	var problems []state.Problem
	for i, g := range v.groups {
		for _, r := range g.Scalable() {
			key := r.Key()
			pressures[key] = v.pressures[key].Observe(r, used[key], now)
			cmd, problem := r.GrowWithin(grant, allocs[i], pressures[key], now)
			if problem != nil {
				problems = append(problems, *problem)
			}
			if err := v.scale(ctx, cmd); err != nil {
				return err
			}
		}
	}
	v.pressures = pressures
	v.results.problems.Store(&problems)
	return nil
}

// shrink lowers the resources that are well above the advice.
func (v *verticalScaler) shrink(ctx context.Context) error {
	snap, now := v.refresh(), v.Now()
	groups := slices.DeleteFunc(slices.Clone(v.groups), func(g autoscale.Group) bool {
		return !slices.ContainsFunc(g.Scalable(), func(r autoscale.Resource) bool { return r.MayShrink(now) })
	})
	usages := Usages(ctx, v.Fetch, snap, groups)
	for _, g := range groups {
		for _, r := range g.Scalable() {
			if err := v.scale(ctx, r.Shrink(usages[TaskKey{Key: g.Key(), Task: r.Task.Name}], now)); err != nil {
				return err
			}
		}
	}
	return nil
}

// scale commits a change, if there is one. A change that lost a race is decided again later.
func (v *verticalScaler) scale(ctx context.Context, cmd *state.ScaleTask) error {
	if cmd == nil {
		return nil
	}
	cmd.Term = v.Term
	log := v.Log.With("namespace", cmd.Namespace, "job", cmd.JobID, "group", cmd.Group, "change", cmd.Message)
	switch err := v.Commit(ctx, *cmd); {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, state.ErrStaleTerm):
		return err
	case err != nil:
		// No condition: the decision has checked the limits, so the job or the leader has just changed.
		log.Warn("cannot scale a task", "error", err)
	default:
		log.Info("scaled a task")
	}
	return nil
}

// VerticalProblems returns the problems of the last round of ScaleVertically in the visible namespaces.
func (s *Scaler) VerticalProblems(visible func(namespace string) bool) []state.Problem {
	problems := s.problems.Load()
	if problems == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(*problems), func(p state.Problem) bool {
		return !visible(p.Subject.Namespace)
	})
}
