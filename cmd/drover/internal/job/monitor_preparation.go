package job

import (
	"context"
	"errors"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// checkPreparation reports why a node cannot prepare the version. If that persists, it returns the error that ends the
// command, unless the leader is about to fail the deployment.
func (m *versionMonitor) checkPreparation(ctx context.Context) error {
	p := m.preparation
	if p == nil || p.Status.Error == "" || m.job.Rollout.Failed() {
		return nil
	}

	name, reason := state.CopyName(p.JobID, p.TaskGroup, p.Index), cli.OneLine(p.Status.Error)
	if m.firstReport("preparation", p.TaskGroup) {
		_ = m.printf("  %5.1fs  %s cannot start, so the old allocation keeps running: %s\n",
			m.elapsed(), name, reason)
	}

	g := m.job.Group(p.TaskGroup)
	deploying := g != nil && g.RollsOut() && m.job.Rollout != nil && m.job.Rollout.Status == state.RolloutRunning
	leaderFails := deploying && (g.Update.FailFast && !m.job.AutoReverted() || g.Update.ProgressDeadline == 0)
	if !p.Status.Failed || leaderFails {
		return nil
	}
	if m.failFast && m.revertReason == "" {
		return m.giveUp(ctx, reason)
	}

	err := m.printf("Version %d cannot start. The old allocations keep running while the node retries. See: %s\n",
		m.version, m.command("status"))
	m.readCondition(ctx)
	m.printCondition()
	return errors.Join(err, cli.ExitCode(cli.ExitFailure))
}
