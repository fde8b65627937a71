package job

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/health/failfast"
	"github.com/drover-io/drover/state"
)

// deadlineMargin is how far the default timeout extends past a healthy_deadline, so that the deadline rather than the
// timeout decides the outcome.
const deadlineMargin = 30 * time.Second

// passesChecks reports whether an allocation has no health checks left to wait for. An allocation that is healthy by
// its checks but not ready is failing only checks with on_update = "ignore".
func passesChecks(job *state.Job, x api.AllocListItem) bool {
	g := job.Group(x.TaskGroup)
	return alloc.IsReady(x) || !waitsForChecks(job, g) || alloc.IsHealthy(x) &&
		g.Update.HealthCheck == state.HealthChecks
}

// waitsForChecks reports whether monitoring a job waits until the checks of a group pass.
func waitsForChecks(job *state.Job, g *state.TaskGroup) bool {
	return g != nil && !state.RunsToEnd(job.Type) && len(g.Checks()) > 0
}

// overdue reports whether an allocation with checks has not become ready within its group's healthy_deadline.
func (m *versionMonitor) overdue(x api.AllocListItem, now time.Time) bool {
	if m.deploysPods() {
		return false
	}
	if m.untilHealthy && x.Health == state.HealthUnhealthy {
		return true
	}
	if passesChecks(m.job, x) {
		delete(m.notReadySince, x.ID)
		return false
	}

	g, r := m.job.Group(x.TaskGroup), m.job.Rollout
	leaderDecides := r != nil && !r.Ended() && x.CreateIndex >= m.job.JobModifyIndex
	switch {
	case failfast.AwaitsImageCheck(g, x.TaskStates):
		delete(m.notReadySince, x.ID)
		if m.defaultTimeout {
			m.deadline = time.Time{}
		}
		return false
	case !leaderDecides && failfast.IsUnhealthyInDocker(g, x.TaskStates):
		return true
	}

	if m.notReadySince[x.ID].IsZero() {
		m.notReadySince[x.ID] = now
	}
	deadline := g.Update.HealthyDeadline
	return x.Health == state.HealthUnhealthy || deadline > 0 && now.Sub(m.notReadySince[x.ID]) >= deadline
}

// deploysPods reports whether a deployment of pods is in progress. Only its progress deadline, if any, applies.
func (m *versionMonitor) deploysPods() bool {
	isPod := func(g state.TaskGroup) bool { return g.Pod != nil }
	return m.job.Rollout != nil && !m.job.Rollout.Ended() && slices.ContainsFunc(m.job.TaskGroups, isPod)
}

// mayNeverEnd reports whether the job has pods whose deployment has no deadline.
func (m *versionMonitor) mayNeverEnd() bool {
	return slices.ContainsFunc(m.job.TaskGroups, func(g state.TaskGroup) bool {
		return g.Pod != nil && g.Update.ProgressDeadline == 0
	})
}

// extendTimeout extends the default timeout past the healthy_deadline of every group with health checks.
func (m *versionMonitor) extendTimeout() {
	if !m.defaultTimeout || m.deadline.IsZero() {
		return
	}
	if m.outlastsDefaultTimeout() || m.deploysPods() && !m.mayNeverEnd() {
		m.deadline = time.Time{}
		return
	}

	for i := range m.job.TaskGroups {
		g := &m.job.TaskGroups[i]
		limit := g.Update.HealthyDeadline + deadlineMargin
		if g.Ordered { // its allocations start one after another
			limit *= time.Duration(g.Count)
		}
		waits := g.Ordered || m.untilHealthy || waitsForChecks(m.job, g)
		if until := m.started.Add(limit); until.After(m.deadline) && waits {
			m.deadline = until
		}
	}
}

// finishNotReady reports the allocations that did not become ready and returns a failure exit code.
func (m *versionMonitor) finishNotReady(ctx context.Context, t groupProgress) error {
	if err := m.printf("%s did not become ready after %.1f s.\n", allocSubject(t.Overdue, t.Wanted),
		m.elapsed()); err != nil {
		return err
	}
	alloc.WriteNotReady(m.app.Out, m.allocs)
	m.writeCrashOutput(ctx)
	fmt.Fprintf(m.app.Out, "The job is still running. See: %s\n", m.command("status"))
	return cli.ExitCode(cli.ExitFailure)
}

// finishReady reports that all allocations are in the desired state.
func (m *versionMonitor) finishReady(t groupProgress) error {
	switch {
	case m.finished: // already reported by printAlreadyFinished
		return nil
	case t.Wanted == 0 && m.systemPlan != nil:
		return m.printf("No node currently matches the job. It will run on nodes as they become eligible. See: %s\n",
			m.command("why"))
	case t.Wanted == 0 && m.job.HasSleepingGroup() && m.job.Scaled == nil:
		return m.printf("The job has not run yet. It sleeps until the first request arrives.\n")
	case t.Wanted == 0 && m.job.HasSleepingGroup() && !heldAtZero(m.job):
		return m.printf("The job is sleeping; no allocations are running.\n")
	case t.Wanted == 0:
		return m.printf("The job has a count of 0; no allocations are running.\n")
	case t.Complete == 1 && t.Wanted == 1:
		return m.printf("The allocation completed after %.1f s%s.\n", m.elapsed(), m.runDurationSuffix(t))
	case t.batch, t.Complete == t.Wanted:
		return m.printf("All %d allocations completed after %.1f s%s.\n", t.Wanted, m.elapsed(), m.runDurationSuffix(t))
	case t.Complete > 0:
		return m.printf("After %.1f s: %s.\n", m.elapsed(), t.summary())
	case t.Wanted == 1:
		return m.printf("The allocation is running after %.1f s.\n", m.elapsed())
	}
	return m.printf("All %d allocations are running after %.1f s.\n", t.Wanted, m.elapsed())
}
