package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// versionMonitor monitors the allocations of one job version until they reach an outcome.
type versionMonitor struct {
	*jobWatcher
	version        uint64
	versions       map[uint64]*state.Job // older versions that still have allocations; nil if no longer stored
	finished       bool                  // the job finished before this change and is not being rerun
	defaultTimeout bool                  // --timeout is unset, so the job's own deadlines take precedence
	downloadSeen   time.Time             // the last poll, if a download was advancing then
	downloadTime   time.Duration         // by which downloads have postponed the default timeout
	revertDeadline time.Time             // when to stop waiting for an automatic revert
	paused         bool                  // the pause has been reported
	revertReason   string                // why the original version failed, if it was reverted
	waitReason     string                // the dependency wait that was last reported
	pruned         []state.JobKey        // see MonitorOptions.Pruned
	condition      state.JobCondition    // at the outcome
	createIndex    uint64                // of the job, whose versions start again if it is purged
	renumbered     bool                  // the job's stack has another number for this version

	final    state.Verdict // that ended the monitoring
	promotes bool          // with the goal verdict.Verified, promote healthy canaries instead of waiting for a user

	before beforeProgress
	scale  *api.ScaleRequest // see MonitorOptions.scale

	explanation *state.Explanation // of the allocations that are unplaced
}

// run prints progress until the version reaches an outcome.
func (m *versionMonitor) run(ctx context.Context) error {
	m.onCrash = func(x api.AllocListItem) { m.printCrash(ctx, x) }

	var wait time.Duration
	for {
		allocs, err := m.poll(ctx, wait)
		if err != nil {
			return m.abort(ctx, err, m.detachMessage())
		}
		if m.createIndex = cmp.Or(m.createIndex, m.job.CreateIndex); m.createIndex != m.job.CreateIndex {
			return m.finishSuperseded(ctx)
		}
		m.followRenewal(ctx)
		rollout := m.monitoredRollout(ctx)
		m.printSnapshots(rollout)
		m.printBefore(ctx, rollout)
		if (m.job.Stop || m.job.Version != m.version) && !m.detectAutoRevert(ctx) && !m.followScaling(ctx) {
			return m.finishSuperseded(ctx)
		}
		if err := m.loadVersions(ctx, allocs); err != nil {
			return m.abort(ctx, err, m.detachMessage())
		}
		m.summaryOnly = m.hasManyAllocs()
		m.printAllocs(allocs)
		m.printCauses()
		m.followDownloads()
		m.printDependencyWait()
		m.printPaused()
		if scales, done := m.scalesOldVersion(); done && m.job.Rollout.Unrestored {
			return m.printf("Scaled the previous version, because the data was not restored.\n")
		} else if done {
			return m.printf("Scaled the previous version, because the before_deploy command has not succeeded.\n")
		} else if scales || m.awaitsBefore() {
			wait = beforePollInterval
			continue
		}

		done, next, err := m.followVerdict(ctx)
		if done || err != nil {
			return err
		}
		wait = next
	}
}

// followVerdict prints the verdict of the last poll. Unless monitoring is done, it returns how soon to poll again even
// if nothing changes.
func (m *versionMonitor) followVerdict(ctx context.Context) (done bool, wait time.Duration, err error) {
	v := *m.verdict
	m.printPreparation()
	if v.Code == state.VerdictCannotStart {
		return true, 0, m.finishCannotStart(ctx)
	}

	m.extendTimeout(v.Total)
	m.noteAllocs(v)
	m.printCounts(v.Total)
	m.noteUnplaced(ctx, v.Code, v.Total)

	wait = m.pollInterval(v.Total)
	if m.postpones(ctx, v) {
		v.Code, wait = state.VerdictInProgress, stableAfter
	}
	if m.failFast || v.Total.Starting > 0 {
		wait = cmp.Or(wait, stableAfter) // faults age and deadlines pass without a change to the job
	}

	switch {
	case v.Code == state.VerdictInProgress:
		return false, wait, nil
	case v.Code == state.VerdictAwaitingPromotion && m.goal == verdict.Verified:
		return false, wait, m.passPromotion(ctx)
	}
	return true, 0, m.finish(ctx, v)
}

// printDependencyWait reports, once per reason, that the job is waiting for a dependency. This is not an error, so
// monitoring continues.
func (m *versionMonitor) printDependencyWait() {
	b := m.job.Blocked
	if b == nil || b.Reason == m.waitReason {
		return
	}
	for _, unplaced := range b.Groups {
		if unplaced > 0 {
			return
		}
	}
	m.waitReason = b.Reason
	m.clearProgress()
	fmt.Fprintf(m.app.Out, "Not started yet: %s. See: %s\n", b.Reason, m.command("why"))
}

// pollInterval returns how soon to poll again even if nothing changes, or 0.
func (m *versionMonitor) pollInterval(t state.VerdictCounts) time.Duration {
	switch {
	case t.Stabilizing > 0:
		return stableAfter / 4
	case verdict.NeedsTargets(m.job), t.Outdated+t.Retained > 0, m.preparation != nil:
		return stableAfter // the set of nodes and preparations can change without a change to the job
	}
	return 0
}

// postpones reports whether monitoring continues despite a verdict, because the command expects it to change.
func (m *versionMonitor) postpones(ctx context.Context, v state.Verdict) bool {
	switch v.Code {
	case state.VerdictFailed:
		return m.awaitingAutoRevert()
	case state.VerdictUnplaced:
		return m.awaitsPruned(ctx)
	case state.VerdictAwaitingNodes:
		if m.firstReport("awaits nodes") {
			_ = m.printf("Waiting for unavailable nodes on which the job has not finished. See: %s\n",
				m.command("status"))
		}
		return true
	}
	return v.Code == state.VerdictCancelled // the job was started again before it was read
}

// awaitsPruned reports whether the job may only be waiting for the ports, volumes or quota of pruned jobs.
func (m *versionMonitor) awaitsPruned(ctx context.Context) bool {
	if len(m.pruned) == 0 {
		return false
	}

	for _, k := range m.pruned {
		w := newJobWatcher(m.app, m.client, k.Namespace, k.ID)
		leaving := func(x api.AllocListItem) bool { // the others keep running while this job cannot be placed
			return isActive(x) && (x.DesiredStatus != state.DesiredRun || !slices.Contains(w.job.ReplacedBy, m.id))
		}
		if w.read(ctx) == nil && slices.ContainsFunc(w.allocs, leaving) {
			return true
		}
	}

	// The scheduler may not have seen yet that they have stopped.
	e, _, err := m.client.ExplainJob(ctx, m.id, api.QueryOptions{Namespace: m.namespace})
	m.pruned = nil
	return err == nil && !slices.ContainsFunc(e.Groups, func(g state.GroupExplanation) bool { return g.Unplaced > 0 })
}

// loadVersions fetches the older job versions to which allocs belong, unless they are cached.
func (m *versionMonitor) loadVersions(ctx context.Context, allocs []api.AllocListItem) error {
	missing := false
	for _, x := range allocs {
		_, known := m.versions[x.JobVersion]
		missing = missing || x.JobVersion != m.version && !known
	}
	if !missing {
		return nil
	}
	resp, _, err := m.client.JobVersions(ctx, m.id, api.QueryOptions{Namespace: m.namespace})
	if err != nil && ctx.Err() != nil {
		return err
	}
	if err == nil { // on error, the next poll retries
		for _, j := range resp.Versions {
			m.versions[j.Version] = j
		}
	}
	for _, x := range allocs {
		if _, known := m.versions[x.JobVersion]; err == nil && !known {
			m.versions[x.JobVersion] = nil // no longer stored, so its allocations will be replaced
		}
	}
	return nil
}

// reschedulesForever reports whether any failed allocation has an unlimited reschedule policy.
func (m *versionMonitor) reschedulesForever(failed []api.AllocListItem) bool {
	return slices.ContainsFunc(failed, func(x api.AllocListItem) bool {
		g := m.job.Group(x.TaskGroup)
		return g != nil && g.ReschedulePolicy.Unlimited
	})
}

func (m *versionMonitor) finishSuperseded(ctx context.Context) error {
	change := "replaced by " + m.name(ctx, m.job.Version)
	if m.job.Stop {
		change = "stopped"
	}
	if err := m.printf("The job was %s while it was being monitored. See: %s\n", change,
		m.command("status")); err != nil {
		return err
	}
	return cli.ExitCode(cli.ExitFailure)
}

// finish prints the final verdict and returns the corresponding exit code as an error.
func (m *versionMonitor) finish(ctx context.Context, v state.Verdict) error {
	m.final = v
	m.clearProgress()
	m.readCondition(ctx)

	err := m.printVerdict(ctx, v)
	m.printCondition()
	m.printProblems(ctx, err == nil && v.Code == state.VerdictSucceeded && !state.RunsToEnd(m.job.Type))
	return err
}

// readCondition reads the condition of a service or system job. That of a batch job would repeat the outcome.
func (m *versionMonitor) readCondition(ctx context.Context) {
	if state.RunsToEnd(m.job.Type) {
		return
	}
	if job, _, err := m.client.Job(ctx, m.id, api.QueryOptions{Namespace: m.namespace}); err == nil {
		m.condition = job.JobSummary.Condition // the outcome is reported even without it
	}
}

func (m *versionMonitor) printCondition() {
	// The summary has the job's own numbers, which would select other releases of its stack.
	if m.condition.Summary != "" && !m.renumbered {
		_ = m.printf("Condition: %s\n", cli.OneLine(m.condition.Summary))
	}
}

func (m *versionMonitor) printVerdict(ctx context.Context, v state.Verdict) error {
	if m.revertReason != "" { // the verdict is about the rollback, but the user's version has failed
		if v.Code == state.VerdictFailed {
			_ = m.printf("The rollback cannot finish: %s\n", m.abbreviate(v.Reason))
		}
		return m.finishFailedDeployment(ctx, v)
	}
	if v.Code == state.VerdictFailed && m.failsFast() && !m.replacesOlderVersion() {
		return m.finishFailedFast(ctx, v.Reason)
	}

	switch v.Code {
	case state.VerdictSucceeded:
		return m.finishReady(v.Total)
	case state.VerdictAwaitingPromotion:
		return m.finishCanaries(ctx)
	case state.VerdictUnplaced:
		return m.finishBlocked(ctx, v.Total, m.failedAllocs(v))
	case state.VerdictNotReady:
		return m.finishNotReady(ctx, v.Total)
	case state.VerdictAllocsFailed:
		return m.finishFailed(ctx, v.Total, m.failedAllocs(v))
	case state.VerdictInterrupted:
		return m.finishInterrupted(v.Reason)
	}
	return m.finishFailedDeployment(ctx, v) // also for a code that a later release adds
}

// finishInterrupted reports a sysbatch job that has failed although none of its allocations has.
func (m *versionMonitor) finishInterrupted(reason string) error {
	err := m.printf("The job did not finish on every node (%s). See: %s\n", cli.OneLine(reason), m.command("status"))
	return errors.Join(err, cli.ExitCode(cli.ExitFailure))
}

// runDurationSuffix returns a clause that reports how many complete allocations were stopped for exceeding
// max_run_duration, or "" if none were.
func (m *versionMonitor) runDurationSuffix(t state.VerdictCounts) string {
	n := 0
	for _, s := range slotsOf(m.allocs) {
		if s.alloc.ClientStatus == state.ClientComplete && anyTimedOut(s.alloc.TaskStates) {
			n++
		}
	}
	switch {
	case n == 0:
		return ""
	case t.Wanted == 1:
		return "; it was stopped because it exceeded max_run_duration"
	}
	return fmt.Sprintf("; %d of them were stopped because they exceeded max_run_duration", n)
}

func anyTimedOut(tasks map[string]state.TaskState) bool {
	for _, t := range tasks {
		if slices.ContainsFunc(t.Events, func(e state.TaskEvent) bool { return e.Type == state.TaskEventTimedOut }) {
			return true
		}
	}
	return false
}

// allocSubject returns the subject of a sentence about n of total allocations.
func allocSubject(n, total int) string {
	if total == 1 {
		return "The allocation"
	}
	return fmt.Sprintf("%d of %d allocations", n, total)
}

func (m *versionMonitor) finishBlocked(ctx context.Context, t state.VerdictCounts, failed []api.AllocListItem) error {
	if err := m.printf("%s cannot be placed:\n", allocSubject(t.Unplaced, t.Wanted)); err != nil {
		return err
	}
	e, _, err := m.client.ExplainJob(ctx, m.id, api.QueryOptions{Namespace: m.namespace})
	if err != nil {
		return cli.ExitError{Err: err, Code: int(exitUnplaced)}
	}
	if err := alloc.WriteExplanation(m.app.Out, e); err != nil {
		return err
	}
	m.writeFailed(ctx, failed)
	var sentences []string
	if n := t.Outdated + min(t.Retained, t.Unplaced); n > 0 {
		sentences = append(sentences, fmt.Sprintf("%s of an older version may keep running for now.",
			cli.Plural(n, "allocation")))
	}
	sentences = append(sentences, "The remaining allocations will be placed as soon as they fit. See: "+
		m.command("why"))
	if err := m.printf("%s\n", strings.Join(sentences, " ")); err != nil {
		return err
	}
	return exitUnplaced
}

// writeFailed prints why allocations failed, and the last output of the newest one if it is available.
func (m *versionMonitor) writeFailed(ctx context.Context, failed []api.AllocListItem) {
	last, err := alloc.ReadCrash(failed, func(id string) (*api.AllocView, error) {
		row, _, err := m.client.Allocation(ctx, id, api.QueryOptions{Namespace: m.namespace})
		return row, err
	})
	if err != nil {
		last = nil // the failure is reported without the output
	}
	failed = slices.Clone(failed)
	for i := range failed {
		failed[i].ClientDescription = m.abbreviate(failed[i].ClientDescription)
	}
	writeFailed(m.app.Out, failed, m.unreported(last))
}

func (m *versionMonitor) finishFailed(ctx context.Context, t state.VerdictCounts, failed []api.AllocListItem) error {
	if m.finished {
		err := m.printf("%s failed in the previous run.\n", allocSubject(t.Failed, t.Wanted))
		m.writeFailed(ctx, failed)
		return errors.Join(cli.ExitCode(cli.ExitFailure), err)
	}
	batch := state.RunsToEnd(m.job.Type)
	summary := allocSubject(t.Failed, t.Wanted) + " failed"
	if batch && t.Wanted > 1 {
		summary = fmt.Sprintf("%s completed, %d failed", allocSubject(t.Complete, t.Wanted), t.Failed)
	}
	if err := m.printf("%s after %.1f s.\n", summary, m.elapsed()); err != nil {
		return err
	}
	m.writeFailed(ctx, failed)
	if t.Outdated > 0 {
		fmt.Fprintf(m.app.Out, "The job is still running %s of an older version. The update continues once the "+
			"failed allocations recover.\n",
			cli.Plural(t.Outdated, "allocation"))
	}
	hint := "Failed allocations are rescheduled according to the job's reschedule policy."
	if batch && !m.reschedulesForever(failed) {
		hint = "Failed allocations will not be rescheduled: the reschedule policy allows no more attempts."
	} else if len(failed) > 0 && hasExited(m.job, failed[0]) {
		hint = "To try the failed allocations again, run the job again."
	}
	fmt.Fprintf(m.app.Out, "%s See: %s\n", hint, m.command("status"))
	return cli.ExitCode(cli.ExitFailure)
}
