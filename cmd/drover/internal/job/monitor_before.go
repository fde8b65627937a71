package job

import (
	"cmp"
	"context"
	"encoding/base64"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

const (
	beforePollInterval = 500 * time.Millisecond
	beforeReadTimeout  = 5 * time.Second // the command's node may be unreachable
)

// beforeProgress is what a monitor has printed about the before_deploy command.
type beforeProgress struct {
	run      *jobWatcher // of the one-off job; nil until it is seen
	finished bool
	polledAt time.Time
	lastLine time.Time        // on the node's clock
	offsets  map[string]int64 // by task and stream
}

// awaitsBefore reports whether only the command can advance the deployment. It suspends the default timeout meanwhile.
func (m *versionMonitor) awaitsBefore() bool {
	r := m.job.Rollout
	if !r.AwaitsBefore() || r.Ended() {
		return false
	}

	hasOwnLimit := r.Before.JobID != "" || m.replacesOlderVersion()
	if last := m.before.polledAt; hasOwnLimit && m.defaultTimeout && !m.deadline.IsZero() && !last.IsZero() {
		m.deadline = m.deadline.Add(time.Since(last))
	}
	m.before.polledAt = time.Now()
	return verdict.AwaitsBefore(m.job)
}

// scalesOldVersion reports whether the change scales a group that serves until the command succeeds or its data is
// restored, and whether that group has reached its count.
func (m *versionMonitor) scalesOldVersion() (scales, done bool) {
	r := m.job.Rollout
	if m.scale == nil || !m.replacesOlderVersion() || !(r.AwaitsBefore() || r.Unrestored) {
		return false, false
	}
	g, count := cmp.Or(m.job.Group(m.scale.Target["Group"]), &m.job.TaskGroups[0]), *m.scale.Count
	if b := m.job.Blocked; m.job.CountInForce(g) != count || b != nil && b.Groups[g.Name] > 0 {
		return false, false
	}

	active, ready := 0, 0
	for _, x := range m.allocs {
		if x.CreateIndex >= m.changeIndex && x.ClientStatus == state.ClientFailed {
			return false, false
		}
		if x.TaskGroup == g.Name && isActive(x) {
			active++
			if x.Ready && shouldRun(x) {
				ready++
			}
		}
	}
	return true, active == count && ready == count
}

// printBefore prints the progress and the new output of the monitored version's command.
func (m *versionMonitor) printBefore(ctx context.Context, r *state.Rollout) {
	b := &m.before
	if r == nil || r.Before == nil || b.finished {
		return
	}
	if text := r.Before.Waiting; text != "" && m.firstReport("before", text) {
		_ = m.printf("  %5.1fs  the before_deploy command %s\n", m.elapsed(), cli.OneLine(text))
	}
	if r.Before.JobID == "" {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, beforeReadTimeout)
	defer cancel()
	run := newJobWatcher(m.app, m.client, m.namespace, r.Before.JobID)
	err := run.read(ctx)
	b.finished = r.Before.Done || r.Ended()
	if b.run == nil {
		if b.finished && (cli.IsNotFound(err) || err == nil && run.job.CreateIndex < m.changeIndex) {
			return // it ran for an earlier change
		}
		b.run, b.offsets = run, map[string]int64{}
		run.started, run.verbose = m.started, m.verbose
		_ = m.printf("  %5.1fs  running the before_deploy command as job %s\n", m.elapsed(), run.id)
	}

	if err == nil {
		err = m.printBeforeRun(ctx, run)
	}
	if err != nil && b.finished {
		_ = m.printf("Cannot read all of the command's output: %s. See: %s\n", cli.BriefError(err),
			run.command("logs --all"))
	}
	if r.Before.Done {
		_ = m.printf("  %5.1fs  the before_deploy command succeeded\n", m.elapsed())
	}
}

func isUnfinished(l api.LogLine) bool {
	const maxLine = 64 << 10 // nodes split longer ones

	raw, _ := base64.StdEncoding.DecodeString(l.Raw) // empty for an ordinary line
	return len(raw) > 0 && len(raw) < maxLine && raw[len(raw)-1] != '\n'
}

// monitoredRollout returns the rollout of the monitored version, even if that was just reverted, or nil.
func (m *versionMonitor) monitoredRollout(ctx context.Context) *state.Rollout {
	if m.job.Version == m.version {
		return m.job.Rollout
	}

	if resp, _, err := m.client.JobVersions(ctx, m.id, api.QueryOptions{Namespace: m.namespace}); err == nil {
		for _, j := range resp.Versions {
			if j.Version == m.version {
				return j.Rollout
			}
		}
	}
	return nil
}

func (m *versionMonitor) printBeforeRun(ctx context.Context, run *jobWatcher) error {
	if b := run.job.Blocked; b != nil && m.firstReport("before", b.Reason) {
		_ = m.printf("  %5.1fs  it cannot be placed yet: %s\n", m.elapsed(), cli.OneLine(b.Reason))
	}
	if len(run.allocs) == 0 {
		return nil
	}

	b := &m.before
	req := &api.JobLogsRequest{Namespace: m.namespace, JobID: run.id, All: true}
	if !b.finished { // the last read is complete, even if the node's clock has stepped back
		req.Since = b.lastLine
	}
	err := m.client.JobLogs(ctx, req, func(l api.LogLine) error {
		key := l.Task + " " + l.Stream
		switch {
		case l.Incomplete && b.finished:
			return m.printf("%s\n", cli.OneLine(l.Note))
		case l.Note != "" || l.Offset <= b.offsets[key]:
			return nil
		case isUnfinished(l) && !b.finished: // a later read has the whole line
			return nil
		}

		b.offsets[key], b.lastLine = l.Offset, time.Unix(0, l.Time).Add(-beforeReadTimeout)
		return m.printf("          | %s\n", l.Line)
	})

	m.clearProgress()
	b.run.printEvents(run.allocs[0], false)
	return err
}
