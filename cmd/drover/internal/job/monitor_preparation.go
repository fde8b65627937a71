package job

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/failfast"
)

// printPreparation reports, once per group, why a node cannot prepare the version.
func (m *versionMonitor) printPreparation() {
	p := m.preparation
	if p == nil || p.Status.Error == "" || m.job.Rollout.Failed() || !m.firstReport("preparation", p.TaskGroup) {
		return
	}

	_ = m.printf("  %5.1fs  %s cannot start, so the old allocation keeps running: %s\n",
		m.elapsed(), m.shortName(state.CopyName(p.JobID, p.TaskGroup, p.Index)), cli.OneLine(p.Status.Error))
}

// finishCannotStart reports a version that a node cannot prepare.
func (m *versionMonitor) finishCannotStart(ctx context.Context) error {
	err := m.printf("%s cannot start. The old allocations keep running while the node retries. See: %s\n",
		m.title(ctx, m.version), m.command("status"))
	m.readCondition(ctx)
	m.printCondition()
	return errors.Join(err, cli.ExitCode(cli.ExitFailure))
}

// followDownloads prints the progress of a preparation, and suspends the default timeout while a download advances.
func (m *versionMonitor) followDownloads() {
	downloading := slices.ContainsFunc(m.allocs, func(x api.AllocListItem) bool {
		return shouldRun(x) && !IsUnconfirmed(x.ClientStatus) && failfast.AwaitsDownload(x.TaskStates)
	})
	if p := m.preparation; p != nil && p.Status.Download != "" {
		downloading = true
		if m.firstReport("download", p.TaskGroup, p.Status.Download) {
			_ = m.printf("  %5.1fs  preparing %s: %s\n", m.elapsed(),
				m.shortName(state.CopyName(p.JobID, p.TaskGroup, p.Index)),
				m.shortenDigests(cli.OneLine(p.Status.Download)))
		}
	}

	if last := m.downloadSeen; !last.IsZero() && m.defaultTimeout && !m.deadline.IsZero() {
		m.downloadTime += time.Since(last)
		m.deadline = m.deadline.Add(time.Since(last))
	}
	m.downloadSeen = time.Time{}
	if downloading {
		m.downloadSeen = time.Now()
	}
}
