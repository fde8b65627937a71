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
	"github.com/drover-io/drover/internal/cause"
	"github.com/drover-io/drover/state"
)

const (
	// settleTime is how long a variable may be missing, or an allocation unplaced, before --fail-fast gives up.
	settleTime = 5 * time.Second
	// wrongListenerTime is how long a task may listen elsewhere. Some programs open a port for debugging or
	// initialization before the one that they serve.
	wrongListenerTime = 20 * time.Second
	// A task is in a crash loop after crashLoopRestarts restarts, or once it has been crashing for crashLoopTime.
	crashLoopRestarts = 3
	crashLoopTime     = 10 * time.Second
)

// fault is a reason for --fail-fast to give up.
type fault struct {
	key    string // identifies it from one poll to the next
	reason string
	after  time.Duration // how long it must last
}

// fatalExit returns why a task that is not running is not expected to recover, or "".
func fatalExit(t state.TaskState) string {
	if t.State != state.TaskPending && !t.Failed {
		return ""
	}

	var crashes []state.TaskEvent
	for i := 1; i < len(t.Events); i++ {
		failure, decision := t.Events[i-1], t.Events[i]
		final := decision.Type == state.TaskEventNotRestarting
		switch {
		case !final && !restartsByPolicy(decision):
		case cause.OfNotRestarting(decision.Cause, decision.Message) == cause.Unrecoverable,
			failure.Cause == cause.ExecFormat:
			return "cannot start: " + failure.Message
		case failure.Type != state.TaskEventTerminated: // such as a registry that is down
		case final:
			return "failed: " + failure.Message
		default:
			crashes = append(crashes, failure)
		}
	}

	if len(crashes) < 2 {
		return ""
	}
	last := crashes[len(crashes)-1]
	if t.Restarts < crashLoopRestarts && time.Duration(last.Time-crashes[0].Time) < crashLoopTime {
		return ""
	}
	return "keeps exiting: " + last.Message
}

// taskFaults returns the faults of an allocation's tasks. Exits count only if the task has had an event during
// monitoring, because the user may have fixed the cause of earlier ones.
func (m *versionMonitor) taskFaults(x api.AllocListItem) (faults []fault) {
	for _, task := range cli.SortedKeys(x.TaskStates) {
		key, t := x.ID+" "+task, x.TaskStates[task]
		if reason := fatalExit(t); reason != "" && m.changedTasks[key] {
			faults = append(faults, fault{key, fmt.Sprintf("task %q %s", task, reason), 0})
		}
		if e, ok := startObstacle(t); ok && e.Type == state.TaskEventMissing && shouldRun(x) {
			faults = append(faults, fault{key, fmt.Sprintf("task %q cannot start: %s", task, e.Message), settleTime})
		}
	}
	return faults
}

// checkFaults returns a fault for each check that an allocation waits for. Unless the task listens elsewhere,
// it may only be slow to start, so it gets the whole healthy_deadline.
func checkFaults(g *state.TaskGroup, x api.AllocListItem) (faults []fault) {
	if g == nil || !shouldRun(x) || state.RunsToEnd(x.JobType) {
		return nil
	}

	for _, c := range g.Checks() {
		s := c.StateIn(x.TaskStates[c.Home].Checks)
		if s == nil || c.OnUpdate == state.OnUpdateIgnore {
			continue
		}

		f := fault{runKey(x) + c.ID, describeFailingCheck(*s), g.Update.HealthyDeadline}
		if s.Cause == cause.ListensElsewhere {
			f.key, f.after = f.key+string(s.Cause), wrongListenerTime
		} else if !isFailing(*s) || f.after == 0 {
			continue
		}
		if c.CheckRestart != nil {
			f.after = max(f.after, c.CheckRestart.Grace)
		}
		faults = append(faults, f)
	}
	return faults
}

// printCheckWait says how long --fail-fast waits for the failing checks of an allocation, and how to change that.
func (m *versionMonitor) printCheckWait(x api.AllocListItem) {
	if !m.failFast || x.Healthy {
		return
	}

	for _, f := range checkFaults(m.job.Group(x.TaskGroup), x) {
		advice := ""
		if f.after == wrongListenerTime {
			advice = " If it needs longer, use --fail-fast=false."
		} else if m.replacesOlderVersion() && m.revertReason == "" {
			advice = " To give up now, run: " + m.commandLine("deployment fail")
		}
		if m.firstReport("check wait", advice) {
			_ = m.printf("Waiting up to %.0f s, in case the task is still starting.%s\n", f.after.Seconds(), advice)
		}
	}
}

// awaitsFirstHealth reports whether an allocation of a new job has yet to last for its min_healthy_time. A task that
// crashes after a few seconds must not count as deployed.
func (m *versionMonitor) awaitsFirstHealth(x api.AllocListItem) bool {
	r, g := m.job.Rollout, m.job.Group(x.TaskGroup)
	if !m.failFast || r == nil || !r.Fresh || g == nil {
		return false
	}

	_, deployed := r.Groups[g.Name]
	return deployed && !x.Healthy && g.Update.HealthCheck != state.HealthManual
}

// lastingFault returns the reason of a fault that has lasted long enough, or "".
func (m *versionMonitor) lastingFault(now time.Time, result outcome, t groupProgress) (reason string) {
	var faults []fault
	for _, x := range m.allocs {
		if !m.runsVersion(x) {
			continue
		}
		faults = append(faults, m.taskFaults(x)...)
		if accepted := m.replacesOlderVersion() && x.Healthy; !accepted { // health_check may ignore checks
			faults = append(faults, checkFaults(m.job.Group(x.TaskGroup), x)...)
		}
	}

	mayFreeResources := t.Stopping > 0 || len(m.pruned) > 0 || t.batch && t.Running > 0
	stalled := t.Unplaced > 0 && t.Starting+t.Stabilizing == 0 && !mayFreeResources
	if b := m.job.Blocked; b != nil && (result == outcomeBlocked || stalled) {
		faults = append(faults, fault{"unplaced", "an allocation cannot be placed: " + b.Reason, settleTime})
		if m.firstReport("unplaced") {
			_ = m.printf("  %5.1fs  cannot place an allocation: %s\n", m.elapsed(), b.Reason)
		}
	}

	since := map[string]time.Time{}
	for _, f := range faults {
		since[f.key] = cmp.Or(m.faultSince[f.key], now)
		if now.Sub(since[f.key]) >= f.after {
			reason = cmp.Or(reason, f.reason)
		}
	}
	m.faultSince = since
	return reason
}

// applyFailFast gives up on the version if it has a lasting fault, and returns the outcome to continue with. An error
// ends the command.
func (m *versionMonitor) applyFailFast(ctx context.Context, result outcome, t groupProgress) (outcome, error) {
	alreadyFailed := m.replacesOlderVersion() && m.job.Rollout.Failed()
	if result == outcomeReady || result == outcomeNeedsPromotion || m.finished || alreadyFailed {
		return result, nil
	}

	reason := m.lastingFault(time.Now(), result, t)
	switch {
	case reason == "" && result == outcomeBlocked:
		return outcomeInProgress, nil
	case reason == "":
		return result, nil
	case m.revertReason != "": // failing the rollback would stop it
		return outcomeFailed, m.printf("The rollback cannot finish: %s\n", reason)
	}
	return outcomeInProgress, m.giveUp(ctx, reason, t)
}

// giveUp fails the version's deployment, if it has one. It returns nil if monitoring must continue with the rollback.
func (m *versionMonitor) giveUp(ctx context.Context, reason string, t groupProgress) error {
	m.clearProgress()
	if t.Unplaced > 0 { // now, because a rollback changes the explanation
		if e, _, err := m.client.ExplainJob(ctx, m.id, api.QueryOptions{Namespace: m.namespace}); err == nil {
			_ = alloc.WriteExplanation(m.app.Out, e)
		}
	}

	if r := m.job.Rollout; r != nil && !r.Ended() {
		m.lastIndex = 0
		switch err := m.failDeployment(ctx, reason); {
		case errors.Is(err, api.ErrConflict): // it has just finished or been superseded
			return nil
		case err != nil:
			return fmt.Errorf("%s; cannot fail the deployment, which continues: %w", reason, err)
		case !r.Fresh:
			m.failReason = reason
			return nil
		}
	}

	err := m.printf("Version %d failed after %.1f s: %s\nThe job was not stopped or rolled back. See: %s\n",
		m.version, m.elapsed(), reason, m.command("status"))
	m.readCondition(ctx)
	m.printCondition()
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

	w := api.WriteOptions{Namespace: m.namespace}
	_, err = m.client.FailDeploymentWithReason(ctx, all[i].ID, reason, w)
	if errors.Is(err, api.ErrInvalid) { // agents below feature level 5 reject the reason
		_, err = m.client.FailDeployment(ctx, all[i].ID, w)
	}
	return err
}
