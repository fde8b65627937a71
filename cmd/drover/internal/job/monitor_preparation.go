package job

import (
	"context"
	"errors"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// checkPreparation reports why a node cannot prepare the version. If that persists, it returns the error that ends the
// command, unless the leader is about to fail the deployment.
func (m *versionMonitor) checkPreparation(ctx context.Context) error {
	p := m.preparation
	if p == nil || p.Status.Error == "" || m.job.Rollout.Failed() {
		return m.checkPodVariables(ctx)
	}

	name, reason := state.CopyName(p.JobID, p.TaskGroup, p.Index), cli.OneLine(p.Status.Error)
	if m.firstReport("preparation", p.TaskGroup) {
		_ = m.printf("  %5.1fs  %s cannot start, so the old allocation keeps running: %s\n",
			m.elapsed(), name, reason)
	}

	g := m.job.Group(p.TaskGroup)
	deploying := g != nil && g.RollsOut() && m.job.Rollout != nil && m.job.Rollout.Status == state.RolloutRunning
	impatient := deploying && g.Update.ProgressDeadline == 0 && g.Pod == nil
	leaderFails := impatient || deploying && g.Update.FailFast && !m.job.AutoReverted()
	if !p.Status.Failed || leaderFails {
		return nil
	}
	if m.failFast && m.revertReason == "" {
		return m.giveUp(ctx, reason)
	}
	return m.finishUnstartable(ctx)
}

// checkPodVariables returns the error that ends the command if a pod that was placed beside its predecessor lacks a
// variable or a key. Such a pod has no preparation.
func (m *versionMonitor) checkPodVariables(ctx context.Context) error {
	if !m.deploysPods() || !m.replacesOlderVersion() || m.failFast {
		return nil
	}

	waits, serves := false, false
	for _, x := range m.allocs {
		waits = waits || shouldRun(x) && m.runsVersion(x) && waitsForVariable(x)
		serves = serves || shouldRun(x) && !m.runsVersion(x) && x.ClientStatus == state.ClientRunning
	}
	if !waits || !serves {
		return nil
	}
	return m.finishUnstartable(ctx)
}

func waitsForVariable(x api.AllocListItem) bool {
	for _, t := range x.TaskStates {
		if n := len(t.Events); n > 0 && t.Events[n-1].Type == state.TaskEventMissing {
			return true
		}
	}
	return false
}

func (m *versionMonitor) finishUnstartable(ctx context.Context) error {
	err := m.printf("Version %d cannot start. The old allocations keep running while the node retries. See: %s\n",
		m.version, m.command("status"))
	m.readCondition(ctx)
	m.printCondition()
	return errors.Join(err, cli.ExitCode(cli.ExitFailure))
}

// withoutHeldGroups omits the removed groups that keep running because their successor cannot be placed.
func (m *versionMonitor) withoutHeldGroups(ctx context.Context, groups []groupProgress) []groupProgress {
	rest := slices.DeleteFunc(slices.Clone(groups), func(g groupProgress) bool {
		return g.Stopping > 0 && m.job.Group(g.Group) == nil
	})
	stops := func(x api.AllocListItem) bool { return isActive(x) && x.DesiredStatus != state.DesiredRun }
	if len(rest) == len(groups) || outcomeOf(rest) != outcomeBlocked || slices.ContainsFunc(m.allocs, stops) {
		return groups
	}

	// The allocations were read before the job, so the plan that blocked it may have stopped them.
	w := newJobWatcher(m.app, m.client, m.namespace, m.id)
	held := func(x api.AllocListItem) bool { return isActive(x) && m.job.Group(x.TaskGroup) == nil }
	if w.read(ctx) != nil || slices.ContainsFunc(w.allocs, stops) || !slices.ContainsFunc(w.allocs, held) {
		return groups
	}
	return rest
}
