package server

import (
	"context"
	"net/http"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/backup/backupleader"
	"github.com/drover-io/drover/metrics"
	"github.com/drover-io/drover/state"
)

// offsiteDir, in the data directory, has the temporary files of the leader's restic.
const offsiteDir = "offsite"

func (t *term) newOffsite() *backupleader.Service {
	s := t.s
	return backupleader.New(backupleader.Config{
		Store: s.store, Term: t.number, Now: t.clock.Now, Clock: t.date, Seal: t.encryptKey,
		Peer: s.peers.To, Gateway: s.cfg.PeerAddr, Dir: s.path(offsiteDir), FencingDelay: backupleader.FencingDelay,
		Conditions: s.conditions, Orphans: s.orphans, AuditLogs: s.auditLogs, Log: t.log.Named("backup"),
		Failed: func(operation string) { s.counters.offsiteFailures.WithLabelValues(operation).Inc() },
		Commit: t.commit,
	})
}

// manageBackups does the work at the backup location until ctx is canceled.
func (t *term) manageBackups(ctx context.Context) error {
	t.observe(ctx, "delete the temporary files of backups", os.RemoveAll(t.s.path(offsiteDir)))

	var loops errgroup.Group
	loops.Go(func() error { return t.offsite.Run(ctx) })
	loops.Go(func() error { return t.offsite.RunRestores(ctx) })
	loops.Go(func() error { return t.offsite.RestoreImages(ctx) })

	// A call into a network file system cannot be canceled, and must not keep the term from ending.
	<-ctx.Done()
	done := make(chan error, 1)
	go func() { done <- loops.Wait() }() // ends when the location responds
	select {
	case <-done:
	case <-time.After(time.Second):
	}
	return ctx.Err()
}

// BackupGateway returns the handler of the repository that a node has a grant for, or nil.
func (s *Server) BackupGateway(nodeID, grant string) http.Handler {
	if t := s.term.Load(); t != nil {
		return t.offsite.Gateway(nodeID, grant)
	}
	return nil
}

// Backups returns the API's access to off-site backups.
func (s *Server) Backups() apiserver.Backups { return leaderBackups{s} }

// leaderBackups passes each call to the current term.
type leaderBackups struct{ s *Server }

// Configure implements apiserver.Backups.
func (b leaderBackups) Configure(ctx context.Context, settings api.BackupSettings, c *api.BackupCredentials) error {
	if t := b.s.term.Load(); t != nil {
		return t.offsite.Configure(ctx, settings, c)
	}
	return api.ErrNotLeader
}

// Disable implements apiserver.Backups.
func (b leaderBackups) Disable(ctx context.Context) error {
	if t := b.s.term.Load(); t != nil {
		return t.offsite.Disable(ctx)
	}
	return api.ErrNotLeader
}

// Resume implements apiserver.Backups.
func (b leaderBackups) Resume(ctx context.Context) error {
	if t := b.s.term.Load(); t != nil {
		return t.resume(ctx)
	}
	return api.ErrNotLeader
}

// Create implements apiserver.Backups.
func (b leaderBackups) Create(ctx context.Context) (*state.Backup, error) {
	if t := b.s.term.Load(); t != nil {
		return t.offsite.Create(ctx)
	}
	return nil, api.ErrNotLeader
}

// Cancel ends the running operation at the location.
func (b leaderBackups) Cancel(ctx context.Context) error {
	if t := b.s.term.Load(); t != nil {
		return t.offsite.Cancel(ctx)
	}
	return api.ErrNotLeader
}

// Verify implements apiserver.Backups.
func (b leaderBackups) Verify(ctx context.Context) (state.BackupVerification, error) {
	if t := b.s.term.Load(); t != nil {
		return t.offsite.Verify(ctx)
	}
	return state.BackupVerification{}, api.ErrNotLeader
}

// Compare takes a backup and compares it with its snapshots.
func (b leaderBackups) Compare(ctx context.Context) (*api.BackupComparison, []api.BackupVerifyError, error) {
	if t := b.s.term.Load(); t != nil {
		return t.offsite.Compare(ctx)
	}
	return nil, nil, api.ErrNotLeader
}

// Activity implements apiserver.Backups.
func (b leaderBackups) Activity() (progress *api.BackupProgress, next int64, failure string) {
	if t := b.s.term.Load(); t != nil {
		return t.offsite.Activity()
	}
	return nil, 0, ""
}

// registerOffsiteGauges registers the metrics of off-site backups. They follow from the state, so servers agree.
func (s *Server) registerOffsiteGauges(m *metrics.Registry) {
	snapshot := s.store.Snapshot
	m.Gauge("drover_backups", func() float64 { return float64(len(snapshot().Backups())) })
	m.Gauge("drover_backup_overdue", func() float64 { return metrics.Bool(backupleader.Overdue(snapshot(), s.Date())) })
	m.Gauge("drover_backup_partial", func() float64 {
		all := snapshot().OwnBackups()
		return metrics.Bool(len(all) > 0 && all[len(all)-1].Partial())
	})
	m.Gauge("drover_backup_last_success_timestamp_seconds", func() float64 {
		if b := backupleader.LastComplete(snapshot()); b != nil {
			return float64(b.Time) / 1e9
		}
		return 0
	})
	m.Gauge("drover_backup_last_verification_timestamp_seconds", func() float64 {
		return float64(snapshot().BackupSettings().Verification.Time) / 1e9
	})
	m.Gauge("drover_backup_damaged_repositories", func() float64 {
		return float64(len(backupleader.Damaged(snapshot())))
	})
}
