package backupleader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

// maxParts is the largest number of parts into which restic divides the data for a check.
const maxParts = 256

func ofCluster(repository string) bool {
	return backup.OriginalRepository(repository) == clusterRepository
}

// Damaged returns the damaged repositories that the newest backup needs. The others affect only older backups.
func Damaged(snap *state.Snapshot) []string {
	settings, backups := snap.BackupSettings(), snap.OwnBackups()
	if settings.Location == "" {
		return nil
	}

	all := slices.Sorted(maps.Keys(settings.Verification.Errors))
	if len(backups) == 0 {
		return all
	}
	needed := references{}
	needed.addBackup(backups[len(backups)-1])
	return slices.DeleteFunc(all, func(repository string) bool { return needed[repository] == nil })
}

// LastComplete returns the cluster's newest backup that is neither partial nor damaged, or nil.
func LastComplete(snap *state.Snapshot) *state.Backup {
	for _, b := range slices.Backward(snap.OwnBackups()) {
		if !b.Partial() && len(snap.DamagedRepositories(b)) == 0 {
			return b
		}
	}
	return nil
}

// repairDue returns the time of the backup that stores damaged data again, or the zero time if none is needed.
func repairDue(snap *state.Snapshot, now time.Time) time.Time {
	settings, backups := snap.BackupSettings(), backupsUntil(snap.OwnBackups(), now)
	if len(backups) == 0 {
		return time.Time{}
	}
	newest := backups[len(backups)-1]
	damaged := snap.DamagedRepositories(newest)

	// Do not repeat a backup that knew of the damage and could not save those volumes.
	if settings.ModifyIndex < newest.ModifyIndex {
		for _, v := range newest.Volumes {
			if v.Error != "" {
				damaged = without(damaged, []string{v.Repository})
			}
		}
	}
	if len(damaged) == 0 {
		return time.Time{}
	}
	return time.Unix(0, max(newest.Finished, settings.Verification.Time, settings.Since)).Add(partialRetry)
}

// deletable returns the expired backups, except for the last complete one, and for one with each snapshot of a damaged
// repository that has not been replaced yet. Any of those snapshots may be the last that can be restored.
func deletable(snap *state.Snapshot, now time.Time) []*state.Backup {
	damaged, complete, kept := Damaged(snap), LastComplete(snap), references{}
	now = now.Add(-snap.DateDoubt())
	var all []*state.Backup
	for _, b := range withoutNeeded(snap, expired(snap.Backups(), snap.BackupSettings().Retention, now)) {
		own := references{}
		own.addBackup(b)
		adds := func(repository string) bool { return len(without(own[repository], kept[repository])) > 0 }

		if b == complete || slices.ContainsFunc(damaged, adds) {
			kept.addBackup(b)
		} else {
			all = append(all, b)
		}
	}
	return all
}

func (s *Service) isDamaged(repository string) bool {
	return s.cfg.Store.Snapshot().BackupSettings().Verification.Errors[repository] != ""
}

// recordDamage stores err if it means that a repository is damaged. It returns any other error.
func (s *Service) recordDamage(ctx context.Context, l *location, repository string, err error) error {
	if !restic.IsDamage(err) || ctx.Err() != nil {
		return err
	}
	if s.isDamaged(repository) {
		return nil
	}

	s.cfg.Log.Warn("a repository at the backup location is damaged", "repository", repository, "error", err)
	return s.update(ctx, l, func(next *state.BackupSettings) {
		found := map[string]string{repository: shorten(err.Error())}
		maps.Copy(found, next.Verification.Errors)
		next.Verification.Errors = found
	})
}

// suspect has a repository verified before its next backup, if damage could be the cause of err.
func (s *Service) suspect(ctx context.Context, l *location, repository string, err error) {
	if err != nil && ctx.Err() == nil && !ofLocation(err) {
		_ = s.setSuspect(ctx, l, repository, true) // the operation that has failed is repeated
	}
}

// suspectAll has every repository read before it is reused. Another copy of the cluster may have found damage, and a
// full or read-only location could not have recorded that.
func (l *location) suspectAll(ctx context.Context, next *state.BackupSettings) (err error) {
	next.Verification.Suspects, err = l.repositories(ctx)
	return err
}

// switchDamage sets aside the known damage of the current location, and recalls that of another.
func switchDamage(s *state.BackupSettings, to string) {
	all := map[string]map[string]string{}
	maps.Copy(all, s.FormerDamage)
	if s.Location != "" && len(s.Verification.Errors) > 0 {
		all[s.Location] = s.Verification.Errors
	}

	s.Verification, s.FormerDamage = state.BackupVerification{Errors: all[to]}, all
	delete(all, to)
}

func (s *Service) isSuspect(repository string) bool {
	return slices.Contains(s.cfg.Store.Snapshot().BackupSettings().Verification.Suspects, repository)
}

func (s *Service) setSuspect(ctx context.Context, l *location, repository string, suspect bool) error {
	if s.isSuspect(repository) == suspect {
		return nil
	}
	return s.update(ctx, l, func(next *state.BackupSettings) {
		v := &next.Verification
		v.Suspects = without(v.Suspects, []string{repository})
		if suspect {
			v.Suspects = append(v.Suspects, repository)
		}
	})
}

// prepareCluster returns the repository for the manifest, the state and the images of a new backup.
func (s *Service) prepareCluster(ctx context.Context, l *location, snap *state.Snapshot) (string, error) {
	all, err := backup.Repositories(ctx, l.store, snap.Backups()...)
	if err != nil {
		return "", err
	}
	return s.prepare(ctx, l, all[len(all)-1], "", false)
}

// prepareVolume returns the repository and the parent of a volume's new snapshot. original is its first repository.
func (s *Service) prepareVolume(ctx context.Context, l *location, original string,
	previous state.BackupVolume) (repository, parent string, err error) {
	repository, err = s.prepare(ctx, l, cmp.Or(previous.Repository, original), previous.Snapshot, previous.Error != "")
	if repository == previous.Repository {
		parent = previous.Snapshot
	}
	return repository, parent, err
}

// prepare returns the first of a repository and its replacements without known damage, and creates it if necessary.
// restic would reuse the damaged data, even without a parent. failed means that the last backup into it has failed.
func (s *Service) prepare(ctx context.Context, l *location, repository, parent string, failed bool) (string, error) {
	if !s.isDamaged(repository) {
		if mayBePruned(s.cfg.Store.Snapshot(), repository, s.cfg.Clock()) {
			return s.prepare(ctx, l, backup.ReplacementRepository(repository), "", false)
		}

		if err := s.recordDamage(ctx, l, repository, s.inspect(ctx, l, repository, parent, failed)); err != nil {
			return "", err
		}
	}
	if !s.isDamaged(repository) {
		return repository, l.noteIndex(ctx, repository)
	}

	return s.prepare(ctx, l, backup.ReplacementRepository(repository), "", false)
}

// inspect creates a repository, or checks that it opens and has all the data that its index lists. It reads that data
// only after a failure or a takeover.
func (s *Service) inspect(ctx context.Context, l *location, repository, parent string, failed bool) error {
	stored, err := l.snapshots(ctx, repository)
	if err == nil && parent != "" {
		err = checkPresent([]string{parent}, stored)
	}
	if err != nil {
		return err
	}

	if _, err := l.store.Size(ctx, path.Join(repository, "config")); errors.Is(err, fs.ErrNotExist) {
		if err := l.exclusively(ctx, repository, (*restic.Repository).Init); err != nil {
			return err
		}
		return s.setSuspect(ctx, l, repository, false)
	}
	if _, err := l.masterKey(ctx, repository); err != nil {
		return err
	}
	if err := s.repairIndex(ctx, l, repository); err != nil {
		return err
	}

	needed := referenced(s.cfg.Store.Snapshot())[repository]
	switch {
	case s.isSuspect(repository):
		if err := l.verify(ctx, repository, needed, 1, 1); err != nil {
			return err
		}
		return s.setSuspect(ctx, l, repository, false)
	case failed:
		return l.verify(ctx, repository, needed, 1, maxParts)
	}
	return nil
}

// strictPacks is a store that reports a missing or truncated pack as damage, which ends the run. restic would retry
// each such pack for minutes.
type strictPacks struct{ store.Store }

// Get implements store.Store.
func (s strictPacks) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, int64, error) {
	body, size, err := s.Store.Get(ctx, name, offset, length)
	if path.Base(path.Dir(path.Dir(name))) != "data" {
		return body, size, err
	}

	if err == nil && size >= 0 && size < length {
		err = errors.Join(store.ErrRange, body.Close())
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, store.ErrRange) {
		return nil, 0, fmt.Errorf("%w: the file %s is missing or truncated", restic.ErrDamaged, name)
	}
	return body, size, err
}
