package offsite

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/backup/backupmanifest"
	"github.com/drover-io/drover/internal/backup/rest"
	"github.com/drover-io/drover/internal/backup/restic"
	"github.com/drover-io/drover/internal/backup/store"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

const (
	// unfencedPeriod is how long a former writer without a deletion lease may take to prune one repository.
	unfencedPeriod = 24 * time.Hour
	firstRecheck   = time.Minute
)

// followsUnfenced reports whether the cluster has recently taken over from one below feature level 6. Such a writer
// reads the marker only between repositories, so it finishes pruning the one that it has started.
func followsUnfenced(snap *state.Snapshot, now time.Time) bool {
	settings, backups := snap.BackupSettings(), snap.Backups()
	tookOver := !settings.Paused && strings.Contains(settings.Writer, ".")
	if !tookOver || now.Sub(time.Unix(0, settings.Since)).Abs() >= unfencedPeriod {
		return false
	}

	original, _, _ := strings.Cut(settings.Writer, ".")
	wrote := func(writer string) bool {
		return slices.ContainsFunc(backups, func(b *state.Backup) bool { return b.Writer == writer })
	}
	return wrote("") && !wrote(original)
}

// mayBePruned reports whether a former writer may be in the middle of pruning a repository. A backup could then reuse
// data that is about to be deleted, and a second pruning could delete the data that the first has just rewritten.
func (s *Service) mayBePruned(ctx context.Context, l *location, repository string) (unused bool, err error) {
	snap := s.cfg.Store.Snapshot()
	inherited := backupmanifest.Original(repository) == repository // such a writer ignores replacements
	cleared := wroteTo(snap, repository) && replaceable(snap, repository)
	if !inherited || cleared || !followsUnfenced(snap, s.cfg.Clock()) {
		return false, nil
	}

	if len(referenced(snap)[repository]) == 0 { // it deletes all of the repository, and the keys last
		keys, err := l.store.List(ctx, path.Join(repository, "keys"))
		return len(keys) > 0, err
	}

	// Pruning starts by deleting snapshots, and has ended once their data is gone.
	staged := l.through(store.Stage(l.store))
	err = staged.with(ctx, repository, rest.Full, func(ctx context.Context, r *restic.Repository) (err error) {
		unused, err = r.HasPrunableData(ctx)
		return err
	})
	if err != nil && ctx.Err() == nil && !ofLocation(err) {
		s.cfg.Log.Warn("a repository is changing or damaged", "repository", repository, "error", err)
		return true, nil
	}
	return unused, err
}

// wroteTo reports whether the cluster has added a backup to a repository since it took over.
func wroteTo(snap *state.Snapshot, repository string) bool {
	return slices.ContainsFunc(snap.Backups(), func(b *state.Backup) bool {
		return isOwn(snap, b) && slices.Contains(writtenBy(b), repository)
	})
}

func isOwn(snap *state.Snapshot, b *state.Backup) bool {
	settings := snap.BackupSettings()
	return b.Writer == settings.Writer || snap.Level() < feature.BackupWriters && b.Time >= settings.Since
}

func (s *Service) recheckIfDue(ctx context.Context) {
	s.mu.Lock()
	earliest := s.dateOf(s.recheckAt)
	s.mu.Unlock()

	retry, _ := s.retryAt(opVerify)
	if now := s.cfg.Clock(); recheckDue(s.cfg.Store.Snapshot(), now) && !now.Before(retry) && !now.Before(earliest) {
		_ = s.perform(ctx, opVerify, s.verifyPart)
	}
}

// recheckDue reports whether the backups since a takeover need another verification. A former writer that was suspended
// while it planned its pruning leaves no trace until it continues. The intervals double.
func recheckDue(snap *state.Snapshot, now time.Time) bool {
	if !followsUnfenced(snap, now) {
		return false
	}
	backups := snap.Backups()
	first := slices.IndexFunc(backups, func(b *state.Backup) bool { return isOwn(snap, b) })
	if first < 0 {
		return false
	}

	start := backups[first].Finished
	last := max(start, snap.BackupSettings().Verification.Time)
	return now.Sub(time.Unix(0, last)) >= max(firstRecheck, time.Duration(last-start))
}
