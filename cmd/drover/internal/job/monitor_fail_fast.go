package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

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

// probation returns how long an allocation that has crashed must run before it counts.
func (m *versionMonitor) probation(x api.AllocListItem) time.Duration {
	g := m.job.Group(x.TaskGroup)
	if !m.failFast || g == nil {
		return 0
	}
	return failfast.Probation(g, x.TaskStates)
}

// noteCrash keeps a crash after the end of the deployment, while old allocations still stop, from passing as success.
func (m *versionMonitor) noteCrash(x api.AllocListItem) {
	deployed := m.replacesOlderVersion() && m.job.Rollout.Status == state.RolloutSuccessful
	if deployed && x.CreateIndex > m.changeIndex && shouldRun(x) {
		m.failFast = true
	}
}

// printCheckWait says how long --fail-fast waits for the failing checks of an allocation, and how to change that.
func (m *versionMonitor) printCheckWait(x api.AllocListItem) {
	if !m.failFast || x.Healthy {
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

// lastingFault returns the reason of a fault that has lasted long enough, or "".
func (m *versionMonitor) lastingFault(now time.Time, code state.VerdictCode, t state.VerdictCounts) (reason string) {
	since := map[string]time.Time{}
	observe := func(owner string, faults ...failfast.Fault) {
		for _, f := range faults {
			key := owner + f.Key
			since[key] = cmp.Or(m.faultSince[key], now)
			if now.Sub(since[key]) >= f.After {
				reason = cmp.Or(reason, alloc.SimplifyCheckNames(f.Reason))
			}
		}
	}

	for _, x := range m.allocs {
		if !m.runsVersion(x) {
			continue
		}
		for _, task := range cli.SortedKeys(x.TaskStates) {
			if ts := x.TaskStates[task]; shouldRun(x) || ts.Failed {
				observe(x.ID, failfast.OfTask(task, ts, m.changedTasks[x.ID+" "+task])...)
			}
		}
		if accepted := m.replacesOlderVersion() && x.Healthy; !accepted { // health_check may ignore checks
			observe(runKey(x), checkFaults(m.job.Group(x.TaskGroup), x)...)
		}
	}

	if m.isUnplaced(code, t) {
		observe("", failfast.Unplaced(m.job.Blocked))
	}
	m.faultSince = since
	return reason
}

// isUnplaced reports whether only a lack of suitable nodes keeps the version from progressing.
func (m *versionMonitor) isUnplaced(code state.VerdictCode, t state.VerdictCounts) bool {
	mayFreeResources := t.Stopping > 0 || len(m.pruned) > 0 || (state.RunsToEnd(m.job.Type) && t.Running > 0)
	stalled := t.Unplaced > 0 && t.Starting+t.Stabilizing == 0 && m.preparation == nil && !mayFreeResources
	return m.job.Blocked != nil && (code == state.VerdictUnplaced || stalled)
}

// noteUnplaced prints why allocations cannot be placed. It keeps the full explanation, which a rollback would change.
func (m *versionMonitor) noteUnplaced(ctx context.Context, code state.VerdictCode, t state.VerdictCounts) {
	m.explanation = nil
	if !m.isUnplaced(code, t) {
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

// applyFailFast follows the leader's decision, or else gives up on a version with a lasting fault. It returns the
// code to continue with. An error ends the command.
func (m *versionMonitor) applyFailFast(ctx context.Context, code state.VerdictCode,
	t state.VerdictCounts) (state.VerdictCode, error) {
	switch r := m.job.Rollout; {
	case r.Failed() && r.Fresh && r.ModifyIndex > m.changeIndex:
		return state.VerdictFailed, m.giveUp(ctx, alloc.SimplifyCheckNames(r.Description))
	case r.Failed() && !r.Fresh, code == state.VerdictSucceeded, code == state.VerdictAwaitingPromotion, m.finished:
		return code, nil
	case code == state.VerdictUnplaced && m.deployedAroundLostNode():
		return code, nil
	}

	m.noteUnplaced(ctx, code, t)
	reason := ""
	if !verdict.LeaderFailsFast(m.job) {
		reason = m.lastingFault(time.Now(), code, t)
	}

	switch {
	case reason == "" && code == state.VerdictUnplaced:
		return state.VerdictInProgress, nil
	case reason == "":
		return code, nil
	case m.revertReason != "": // failing the rollback would stop it
		return state.VerdictFailed, m.printf("The rollback cannot finish: %s\n", reason)
	}
	return state.VerdictInProgress, m.giveUp(ctx, reason)
}

// deployedAroundLostNode reports whether the update of a service has succeeded although the job is blocked. The leader
// allows that only for slots that have lost their node.
func (m *versionMonitor) deployedAroundLostNode() bool {
	r := m.job.Rollout
	succeeded := r != nil && r.Status == state.RolloutSuccessful && r.ModifyIndex > m.changeIndex
	return succeeded && !r.Fresh && m.job.Type == state.JobTypeService
}

// giveUp fails the version's deployment, if it has one. It returns nil if monitoring must continue with the rollback.
func (m *versionMonitor) giveUp(ctx context.Context, reason string) error {
	m.printExplanation()
	if r := m.job.Rollout; r != nil && !r.Ended() {
		m.lastIndex = 0
		switch err := m.failDeployment(ctx, reason); {
		case errors.Is(err, api.ErrConflict): // it has just finished or been superseded
			return nil
		case err != nil:
			return fmt.Errorf("%s; cannot fail the deployment, which continues: %w", reason, err)
		case !r.Fresh, verdict.MayRevertPastStop(m.job):
			return nil
		}
	}

	err := m.printf("Version %d failed after %.1f s: %s\nThe job was not stopped or rolled back. See: %s\n",
		m.version, m.elapsed(), m.abbreviate(reason), m.command("status"))
	m.readCondition(ctx)
	m.printCondition()
	m.printProblems(ctx, false)
	return errors.Join(err, cli.ExitCode(cli.ExitFailure))
}

// failDeployment fails the deployment of the monitored version, and never one that someone else has started since.
func (m *versionMonitor) failDeployment(ctx context.Context, reason string) error {
	all, _, err := m.client.JobDeployments(ctx, m.id, api.QueryOptions{Namespace: m.namespace})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(d api.DeploymentView) bool {
		return d.JobVersion == m.version && d.JobCreateIndex == m.createIndex
	})
	if i < 0 {
		return api.ErrConflict
	}

	_, err = m.client.FailDeploymentWithReason(ctx, all[i].ID, reason, api.WriteOptions{Namespace: m.namespace})
	return err
}
