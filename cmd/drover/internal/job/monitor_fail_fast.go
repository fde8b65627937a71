package job

import (
	"context"
	"errors"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/failfast"
	"github.com/drover-io/drover/status/verdict"
)

// checkFaults returns the faults of the checks that an allocation waits for.
func checkFaults(g *state.TaskGroup, x api.AllocListItem) []failfast.Fault {
	if g == nil || !shouldRun(x) || state.RunsToEnd(x.JobType) {
		return nil
	}
	return failfast.OfChecks(g, x.TaskStates)
}

// failsFast reports whether the command or the job has asked the cluster to fail fast.
func (m *versionMonitor) failsFast() bool { return m.failFast || verdict.FailsFast(m.job) }

// printCheckWait says how long --fail-fast waits for the failing checks of an allocation, and how to change that.
func (m *versionMonitor) printCheckWait(x api.AllocListItem) {
	if !m.failsFast() || x.Healthy {
		return
	}

	for _, f := range checkFaults(m.job.Group(x.TaskGroup), x) {
		advice := ""
		if f.After == failfast.WrongListenerTime {
			advice = " If it needs longer, use --fail-fast=false or fail_fast = false."
		} else if m.replacesOlderVersion() && m.revertReason == "" {
			advice = " To give up now, run: " + m.commandLine("deployment fail")
		}
		if m.firstReport("check wait", advice) {
			_ = m.printf("Waiting up to %.0f s, in case the task is still starting.%s\n", f.After.Seconds(), advice)
		}
	}
}

// isUnplaced reports whether only a lack of suitable nodes keeps the version from progressing.
func (m *versionMonitor) isUnplaced(code state.VerdictCode, t state.VerdictCounts) bool {
	mayFreeResources := t.Stopping > 0 || len(m.pruned) > 0 || (state.RunsToEnd(m.job.Type) && t.Running > 0)
	stalled := t.Unplaced > 0 && t.Starting+t.Stabilizing == 0 && m.preparation == nil && !mayFreeResources
	return m.job.Blocked != nil && (code == state.VerdictUnplaced || stalled)
}

// noteUnplaced prints why allocations cannot be placed. It keeps the full explanation, which a rollback would change.
func (m *versionMonitor) noteUnplaced(ctx context.Context, code state.VerdictCode, t state.VerdictCounts) {
	if code == state.VerdictFailed && m.explanation != nil {
		return
	}

	m.explanation = nil
	if !m.failsFast() || !m.isUnplaced(code, t) {
		return
	}

	if m.firstReport("unplaced") {
		_ = m.printf("  %5.1fs  cannot place an allocation: %s\n", m.elapsed(), m.job.Blocked.Reason)
	}
	m.explanation, _, _ = m.client.ExplainJob(ctx, m.id, api.QueryOptions{Namespace: m.namespace}) // it is optional
}

func (m *versionMonitor) printExplanation() {
	if m.explanation != nil {
		m.clearProgress()
		_ = alloc.WriteExplanation(m.app.Out, m.explanation)
		m.explanation = nil
	}
}

// finishFailedFast reports the failure of a version that has no older one to return to.
func (m *versionMonitor) finishFailedFast(ctx context.Context, reason string) error {
	m.printExplanation()
	err := m.printf("%s failed after %.1f s: %s\nThe job was not stopped or rolled back. See: %s\n",
		m.title(ctx, m.version), m.elapsed(), m.abbreviate(alloc.SimplifyCheckNames(reason)), m.command("status"))
	return errors.Join(err, cli.ExitCode(cli.ExitFailure))
}
