package job

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/verdict"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// autoRevertWait is how long to wait for the leader to revert a failed version. The revert may never come, because
// there may be no older version that differs.
const autoRevertWait = 5 * time.Second

func (m *versionMonitor) replacesOlderVersion() bool { return verdict.ReplacesOlderVersion(m.job) }

// name returns a phrase for a version of the job, with the number of its release if the job is in a stack.
func (m *versionMonitor) name(ctx context.Context, version uint64) string {
	var versions []state.StackVersion
	if m.job.Stack != "" {
		stack, _, err := m.client.Stack(ctx, m.job.Stack, api.QueryOptions{Namespace: m.namespace})
		if err != nil {
			return fmt.Sprintf("job version %d", version)
		}
		versions = stack.Versions
	}
	return status.NameVersion(m.job.Stack, versions, state.StackJob{ID: m.id, Version: version})
}

// title is like name, for the start of a sentence.
func (m *versionMonitor) title(ctx context.Context, version uint64) string {
	return cli.UpperFirst(m.name(ctx, version))
}

// detachMessage returns a sentence that describes what continues after monitoring stops.
func (m *versionMonitor) detachMessage() string {
	if m.job != nil && m.replacesOlderVersion() && m.job.Rollout.Status == state.RolloutRunning {
		return "The deployment is still in progress."
	}
	return "The job is still running."
}

// printPaused reports a paused deployment, once per pause.
func (m *versionMonitor) printPaused() {
	wasPaused := m.paused
	m.paused = m.replacesOlderVersion() && m.job.Rollout.Status == state.RolloutPaused
	if m.paused && !wasPaused {
		_ = m.printf("The deployment is paused. Resume it with: %s\n", m.commandLine("deployment resume"))
	}
}

// awaitingAutoRevert reports whether the leader may still revert the failed version automatically.
func (m *versionMonitor) awaitingAutoRevert() bool {
	reverts := func(g state.TaskGroup) bool { return g.Update.AutoRevert }
	mayRevert := slices.ContainsFunc(m.job.TaskGroups, reverts) || snaprestore.MayFollow(m.job)
	if !m.replacesOlderVersion() || !m.job.Rollout.Failed() || m.revertReason != "" || !mayRevert {
		return false
	}
	if m.revertDeadline.IsZero() {
		m.revertDeadline = time.Now().Add(autoRevertWait)
	}
	return time.Now().Before(m.revertDeadline)
}

// followRenewal switches to the next version if that differs only in the values of variables.
func (m *versionMonitor) followRenewal(ctx context.Context) {
	if m.job.Version == m.version+1 && m.job.Cause == cause.VariablesChanged {
		_ = m.printf("Registered %s: %s.\n", m.name(ctx, m.job.Version), m.job.Reason)
		m.version = m.job.Version
	}
}

// detectAutoRevert reports whether the monitored version failed and the leader reverted it. If so, it prints the
// failure and switches to monitoring the new version.
func (m *versionMonitor) detectAutoRevert(ctx context.Context) bool {
	if m.job.Stop || m.revertReason != "" {
		return false
	}
	all, _, err := m.client.JobDeployments(ctx, m.id, api.QueryOptions{Namespace: m.namespace})
	if err != nil {
		return false
	}
	for _, d := range all {
		if d.JobVersion == m.version && d.Status == state.RolloutFailed {
			m.printExplanation()
			m.revertReason = d.StatusDescription
			_ = m.printf("%s failed: %s\n", m.title(ctx, m.version), m.abbreviate(m.revertReason))
			m.writeCrashOutput(ctx)

			reason := m.job.Reason
			if m.renumbered && m.job.AutoReverted() { // the stored text has the job's own numbers
				reason = "the job is rolled back"
			}
			_ = m.printf("Registered %s: %s.\n", m.name(ctx, m.job.Version), reason)
			m.version = m.job.Version
			return true
		}
	}
	return false
}

// writeCrashOutput prints the last output of the first listed allocation of the monitored version that has a crashed
// task, if any.
func (m *versionMonitor) writeCrashOutput(ctx context.Context) {
	for _, x := range m.allocs {
		if x.JobVersion == m.version && slices.ContainsFunc(slices.Collect(maps.Values(x.TaskStates)), hasCrashed) {
			m.printCrash(ctx, x)
			return
		}
	}
}

// hasCrashed reports whether a task has failed or has been restarted.
func hasCrashed(t state.TaskState) bool { return t.Failed || t.Restarts > 0 }

// finishFailedDeployment reports why the deployment failed and which versions have healthy allocations.
func (m *versionMonitor) finishFailedDeployment(ctx context.Context, v state.Verdict) error {
	if m.revertReason == "" {
		m.printExplanation()
		reason := m.abbreviate(v.Reason)
		err := m.printf("%s failed after %.1f s: %s\n", m.title(ctx, m.version), m.elapsed(), reason)
		if err != nil {
			return err
		}
		failed := m.failedAllocs(v)
		m.writeFailed(ctx, failed)
		if len(failed) == 0 {
			m.writeCrashOutput(ctx) // a crashed task may still be restarting
		}
	}
	if err := m.printf("The job has %s. See: %s\n", m.describeHealthy(ctx),
		m.commandLine("deployment status")); err != nil {
		return err
	}
	m.printDataAdvice(ctx)
	return cli.ExitCode(cli.ExitFailure)
}

// describeHealthy returns a phrase such as "3 healthy allocations (3 of version 0)". The server does not count an
// allocation as healthy until its resize has finished, but one that is ready still serves with its previous limits.
func (m *versionMonitor) describeHealthy(ctx context.Context) string {
	healthy, total := m.healthyByVersion()
	var counts []string
	for _, v := range slices.Sorted(maps.Keys(healthy)) {
		counts = append(counts, fmt.Sprintf("%d of %s", healthy[v], m.name(ctx, v)))
	}
	unresized := 0
	for _, x := range m.allocs {
		if x.Resizing && x.Ready && !x.Healthy && !x.Canary {
			unresized++
		}
	}
	if unresized > 0 {
		counts = append(counts, fmt.Sprintf("%d with the previous limits", unresized))
	}
	summary := cli.Plural(total+unresized, "healthy allocation")
	if len(counts) > 0 {
		summary += " (" + strings.Join(counts, ", ") + ")"
	}
	return summary
}

// healthyByVersion returns the number of healthy non-canary allocations per job version, and their total.
func (m *versionMonitor) healthyByVersion() (healthy map[uint64]int, total int) {
	healthy = map[uint64]int{}
	for _, x := range m.allocs {
		if x.Healthy && !x.Canary {
			v := x.JobVersion
			if len(m.condition.Serving) == 1 {
				v = m.condition.Serving[0]
			} else if older := m.versions[v]; older != nil && verdict.UpToDate(older, m.job, x.TaskGroup) {
				v = m.job.Version // the current version retains this allocation
			}
			healthy[v]++
			total++
		}
	}
	return healthy, total
}

// finishCanaries reports that the canaries are healthy and prints the command that promotes them.
func (m *versionMonitor) finishCanaries(ctx context.Context) error {
	return m.printf("The canaries of %s are healthy after %.1f s. The previous version keeps running until "+
		"you promote them:\n  %s\n", m.name(ctx, m.version), m.elapsed(), m.commandLine("job promote"))
}

// followScaling reports whether the job's version differs from the monitored one only in its counts, so that it
// continues the same deployment. If so, it switches to that version. The outcome of `job scale` is the count itself.
func (m *versionMonitor) followScaling(ctx context.Context) bool {
	if m.job.Stop || m.job.AutoReverted() || m.scale != nil {
		return false
	}
	resp, _, err := m.client.JobVersions(ctx, m.id, api.QueryOptions{Namespace: m.namespace})
	if err != nil {
		return false
	}

	versions := map[uint64]*state.Job{}
	for _, j := range resp.Versions {
		versions[j.Version] = j
	}
	from, to := versions[m.version], versions[m.job.Version]
	if from == nil || to == nil || !withoutCounts(from).SpecEqual(withoutCounts(to)) {
		return false
	}

	_ = m.printf("The job was scaled, and the deployment continues as %s.\n", m.name(ctx, to.Version))
	m.version = to.Version
	return true
}

// printSnapshots prints what has become of the snapshots of a rollout, which may be nil.
func (m *versionMonitor) printSnapshots(r *state.Rollout) {
	if r == nil {
		return
	}

	for _, u := range r.Snapshots {
		if state.IsCompleteUndoName(u.Name) { // a restore has kept the replaced data, and is reported separately
			continue
		}

		waits := !u.Taken() && u.Error == "" && !u.Waived
		// A restore reports the snapshot of the contents that it replaces.
		if waits || state.IsCompleteUndoName(u.Name) {
			continue
		}
		if text := cli.OneLine(verdict.OfSnapshot(u)); m.firstReport("snapshot "+u.Volume, text) {
			_ = m.printf("  %5.1fs  %s\n", m.elapsed(), text)
		}
	}
}
