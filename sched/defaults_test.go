package sched

import (
	"github.com/drover-io/drover/health"
	"github.com/drover-io/drover/state"
)

func healthInput(snap *state.Snapshot, now int64) health.Input {
	return health.Input{Snap: snap, Now: now, Scheduler: NewInspector(snap, now)}
}

// Overview returns the health of a cluster that has no problems outside its state.
func Overview(
	snap *state.Snapshot, cluster state.ClusterHealth, visible func(namespace string) bool, now int64,
) *state.Overview {
	return healthInput(snap, now).Overview(cluster, visible, nil)
}

// DryRun calls Options.DryRun with the default options.
func DryRun(snap *state.Snapshot, job *state.Job, now int64) *state.PlanView {
	return DefaultOptions().DryRun(snap, job, now)
}

// Launches is LaunchesExcept without a paused namespace.
func (c *Calendar) Launches(snap *state.Snapshot, now, date int64) (cmds []state.Command, wake int64) {
	return c.LaunchesExcept(snap, now, date, func(string) bool { return false })
}
