package job

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// deadlineMargin is how far the default timeout extends past a healthy_deadline, so that the deadline rather than the
// timeout decides the outcome.
const deadlineMargin = 30 * time.Second

// mayNeverEnd reports whether the job has pods whose deployment has no deadline.
func (m *versionMonitor) mayNeverEnd() bool {
	return slices.ContainsFunc(m.job.TaskGroups, func(g state.TaskGroup) bool {
		return g.Pod != nil && g.Update.ProgressDeadline == 0
	})
}

// outlastsDefaultTimeout reports whether the job's own deadlines apply, or work is running that has none.
func (m *versionMonitor) outlastsDefaultTimeout() bool {
	if (m.replacesOlderVersion() || verdict.DeploysPods(m.job)) && !m.mayNeverEnd() {
		return true
	}
	if r := m.job.Rollout; r != nil && !r.Ended() && slices.ContainsFunc(m.job.TaskGroups, verdict.FollowsOthers) {
		return true
	}
	return slices.ContainsFunc(m.allocs, func(x api.AllocListItem) bool {
		return x.ClientStatus == state.ClientRunning && x.Healthy && m.job.AwaitsCompletion(x.TaskGroup)
	})
}

// extendTimeout extends the default timeout past the healthy_deadline of every group with health checks. It removes any
// timeout once a batch job has started.
func (m *versionMonitor) extendTimeout(t state.VerdictCounts) {
	if state.RunsToEnd(m.job.Type) && t.Starting+t.Missing-t.Queued+t.Outdated == 0 {
		m.deadline = time.Time{} // every batch allocation that can run has started; do not limit its run time
	}
	if !m.defaultTimeout || m.deadline.IsZero() {
		return
	}
	if m.outlastsDefaultTimeout() {
		m.deadline = time.Time{}
		return
	}

	for i := range m.job.TaskGroups {
		g := &m.job.TaskGroups[i]
		limit := g.Update.HealthyDeadline + deadlineMargin
		if g.Ordered { // its allocations start one after another
			limit *= time.Duration(g.Count)
		}
		waits := g.Ordered || m.goal == verdict.Verified || verdict.WaitsForChecks(m.job, g)
		if t.Stopping > 0 { // a grace period can be longer than the default timeout
			waits = true
			for _, task := range g.Tasks {
				limit += task.ShutdownDelay + task.KillTimeout
			}
		}
		if until := m.started.Add(m.downloadTime + limit); until.After(m.deadline) && waits {
			m.deadline = until
		}
	}
}

// finishNotReady reports the allocations that did not become ready and returns a failure exit code.
func (m *versionMonitor) finishNotReady(ctx context.Context, t state.VerdictCounts) error {
	if err := m.printf("%s did not become ready after %.1f s.\n", allocSubject(t.NotReady, t.Wanted),
		m.elapsed()); err != nil {
		return err
	}
	alloc.WriteNotReady(m.app.Out, m.allocs)
	m.writeCrashOutput(ctx)
	fmt.Fprintf(m.app.Out, "The job is still running. See: %s\n", m.command("status"))
	return cli.ExitCode(cli.ExitFailure)
}

// finishReady reports that all allocations are in the desired state.
func (m *versionMonitor) finishReady(t state.VerdictCounts) error {
	switch {
	case m.finished: // already reported by printAlreadyFinished
		return nil
	case t.Wanted == 0 && verdict.NeedsTargets(m.job):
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
	case state.RunsToEnd(m.job.Type), t.Complete == t.Wanted:
		return m.printf("All %d allocations completed after %.1f s%s.\n", t.Wanted, m.elapsed(), m.runDurationSuffix(t))
	case t.Complete > 0:
		return m.printf("After %.1f s: %s.\n", m.elapsed(), verdict.Summary(m.job, t))
	case t.Wanted == 1:
		return m.printf("The allocation is running after %.1f s.\n", m.elapsed())
	}
	return m.printf("All %d allocations are running after %.1f s.\n", t.Wanted, m.elapsed())
}
