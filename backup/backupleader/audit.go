package backupleader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

const (
	// auditTimeout limits how long a backup waits for the audit log of a server.
	auditTimeout = 2 * time.Minute
	// auditSubject is the subject of the condition that is raised if a backup lacks the leader's audit log.
	auditSubject = "audit log"
)

// AuditLog is the audit log of one server. Each has lines that the others lack, such as those of its shells.
type AuditLog struct {
	Local  bool // it is the leader's
	Export func(context.Context, io.Writer) error
}

// collectAuditLogs writes the audit logs of all servers to a directory, and returns the paths of the files. It does not
// fail, because the data must be saved regardless.
func (s *Service) collectAuditLogs(ctx context.Context, l *location, dir string) (paths []string) {
	logs := s.cfg.AuditLogs()
	ids := slices.Sorted(maps.Keys(logs))
	pathOf := func(id string) string { return filepath.Join(dir, backup.AuditFile(id)) }

	failures := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { failures[i] = exportAuditLog(ctx, logs[id], pathOf(id)) })
	}
	wg.Wait()

	for i, id := range ids {
		err := failures[i]
		if logs[id].Local { // the other servers fail while they are down, which is a problem already
			s.cfg.Conditions.Observe(state.ConditionBackupFailing, auditSubject, err)
		}
		if err != nil {
			err = errors.Join(err, l.copyAuditLog(ctx, s.cfg.Store.Snapshot(), pathOf(id)))
			s.cfg.Log.Warn("the backup lacks the newest audit lines of a server", "server", id, "error", err)
		}

		if _, err := os.Stat(pathOf(id)); err == nil {
			paths = append(paths, pathOf(id))
		}
	}
	return paths
}

func exportAuditLog(ctx context.Context, log AuditLog, path string) error {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()

	err := panics.FromContext(ctx).Do(panics.API, func() error {
		return atomicfile.WriteFunc(path, atomicfile.Options{}, func(w io.Writer) error { return log.Export(ctx, w) })
	})
	if err != nil {
		return fmt.Errorf("cannot back up the audit log: %w", err)
	}
	return nil
}

// copyAuditLog writes the file that the previous backup has of a server, if any, so that its lines do not expire while
// the server is down.
func (l *location) copyAuditLog(ctx context.Context, snap *state.Snapshot, path string) error {
	backups := snap.OwnBackups()
	if len(backups) == 0 {
		return nil
	}

	previous, name := backups[len(backups)-1], filepath.Base(path)
	return l.with(ctx, backup.RepositoryOf(previous), rest.Read,
		func(ctx context.Context, r *restic.Repository) error {
			m, err := backup.ReadManifest(ctx, r, previous.Snapshot)
			if err != nil || !slices.Contains(m.AuditLogs, name) {
				return err
			}
			return atomicfile.WriteFunc(path, atomicfile.Options{}, func(w io.Writer) error {
				return r.Dump(ctx, previous.Snapshot, name, w)
			})
		})
}

// complete writes the manifest of a backup with the audit logs, and returns its snapshot.
func (s *Service) complete(ctx context.Context, l *location, snap *state.Snapshot, b *state.Backup) (string, error) {
	dir := filepath.Join(s.cfg.Dir, "audit")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	defer os.RemoveAll(dir) // the next term removes what is left

	auditLogs := s.collectAuditLogs(ctx, l, dir)
	if err := l.checkMarker(ctx); err != nil { // another cluster may have taken over in the meantime
		return "", err
	}
	b.Finished = s.cfg.Clock().UnixNano()
	return l.writeManifest(ctx, snap, b, auditLogs...)
}
