package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/autoscale/load"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// shrinkCheckInterval is how often the leader reads the usage history of the tasks that may shrink.
const shrinkCheckInterval = 30 * time.Minute

// verticalScaler holds the state that vertical scaling keeps between rounds. A new leader starts without any.
type verticalScaler struct {
	*term
	collector load.Collector
	pressures map[autoscale.ResourceKey]autoscale.Pressure
	index     uint64 // of the snapshot that groups is from
	groups    []autoscale.Group
}

// scaleVertically adjusts the resources of the tasks that have a scaling block until ctx is canceled.
func (t *term) scaleVertically(ctx context.Context) error {
	v := &verticalScaler{term: t, collector: load.Collector{Fetch: t.s.fetchLoad}}
	for checked := time.Now(); ; {
		err := v.grow(ctx)
		if err == nil && time.Since(checked) >= shrinkCheckInterval {
			checked, err = time.Now(), v.shrink(ctx)
		}
		if err == nil {
			err = pause.Aligned(ctx, load.Interval(t.s.store.Snapshot().NodeCount()))
		}
		if err != nil {
			return err
		}
	}
}

// snapshot returns the current state and updates groups.
func (v *verticalScaler) snapshot() *state.Snapshot {
	snap := v.s.store.Snapshot()
	if snap.Index() != v.index {
		v.index, v.groups = snap.Index(), autoscale.VerticalGroups(snap)
	}
	return snap
}

// grow measures every task once and raises the resources that are running out.
func (v *verticalScaler) grow(ctx context.Context) error {
	snap := v.snapshot()
	allocs := make([][]*state.Alloc, len(v.groups))
	for i, g := range v.groups {
		allocs[i] = autoscale.CurrentAllocs(snap, g)
	}
	used, now := v.collector.CollectTasks(ctx, snap, slices.Concat(allocs...)), v.clock.Now()
	pressures := map[autoscale.ResourceKey]autoscale.Pressure{}
	planner := v.s.schedOptions().NewGrowthPlanner(v.s.store.Snapshot(), now)
	var problems []state.Problem
	for i, g := range v.groups {
		for _, r := range g.Scalable() {
			key := r.Key()
			pressures[key] = v.pressures[key].Observe(r, used[key], now)
			cmd, problem := r.GrowWithin(planner.Grant, allocs[i], pressures[key], now)
			if problem != nil {
				problems = append(problems, *problem)
			}
			if err := v.scale(ctx, cmd); err != nil {
				return err
			}
		}
	}
	v.pressures = pressures
	v.verticalProblems.Store(&problems)
	return nil
}

// shrink lowers the resources that are well above the advice.
func (v *verticalScaler) shrink(ctx context.Context) error {
	snap, now := v.snapshot(), v.clock.Now()
	groups := slices.DeleteFunc(slices.Clone(v.groups), func(g autoscale.Group) bool {
		return !slices.ContainsFunc(g.Scalable(), func(r autoscale.Resource) bool { return r.MayShrink(now) })
	})
	usages := load.Usages(ctx, v.s.fetchLoad, snap, groups)
	for _, g := range groups {
		for _, r := range g.Scalable() {
			if err := v.scale(ctx, r.Shrink(usages[load.TaskKey{Key: g.Key(), Task: r.Task.Name}], now)); err != nil {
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
	cmd.Term = v.number
	log := v.log.With("namespace", cmd.Namespace, "job", cmd.JobID, "group", cmd.Group, "change", cmd.Message)
	switch _, _, err := v.s.commit(ctx, *cmd); {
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

// verticalProblems returns the problems of the last round in the visible namespaces. It is empty on a follower.
func (s *Server) verticalProblems(visible func(namespace string) bool) []state.Problem {
	t := s.term.Load()
	if t == nil || t.verticalProblems.Load() == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(*t.verticalProblems.Load()), func(p state.Problem) bool {
		return !visible(p.Subject.Namespace)
	})
}

func (s *Server) fetchLoad(ctx context.Context, n *state.Node, req *api.LoadRequest) (*api.LoadResponse, error) {
	return s.peers.To(n.PeerAddr).NodeLoad(ctx, req)
}

// Advice recommends resources for the tasks of the jobs from the usage history on their nodes.
func (s *Server) Advice(ctx context.Context, snap *state.Snapshot, jobs []*state.Job) []api.TaskAdvice {
	return load.Advice(ctx, s.fetchLoad, snap, jobs)
}
