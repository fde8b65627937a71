package backupleader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

// references lists snapshots by repository.
type references map[string][]string

func (r references) add(repository, snapshot string) {
	if snapshot != "" && !slices.Contains(r[repository], snapshot) {
		r[repository] = append(r[repository], snapshot)
	}
}

func (r references) addBackup(b *state.Backup) {
	r.add(backup.RepositoryOf(b), b.Snapshot)
	for _, image := range b.Images {
		r.add(backup.RepositoryOf(b), image.Snapshot)
	}
	for _, v := range b.Volumes {
		r.add(v.Repository, v.Snapshot)
	}
}

// repositoryWith returns the cluster's repository that has a snapshot.
func (r references) repositoryWith(snapshot string) string {
	for repository, snapshots := range r {
		if ofCluster(repository) && slices.Contains(snapshots, snapshot) {
			return repository
		}
	}
	return clusterRepository
}

// referenced returns the repositories and snapshots that must exist.
func referenced(snap *state.Snapshot) references {
	r := references{}
	for _, b := range snap.Backups() {
		r.addBackup(b)
	}
	if len(r) == 0 {
		r[clusterRepository] = nil
	}

	for _, restore := range snap.VolumeRestores() {
		if restore.Ended == 0 {
			r.add(restore.From.Repository, restore.From.Snapshot)
		}
	}
	return r
}

// syncBackups makes the list of backups match the manifests at the location. It fails if the newest backups may be
// unreadable, because their data must not be pruned.
func (s *Service) syncBackups(ctx context.Context, l *location) error {
	all, err := backup.Repositories(ctx, l.store, s.cfg.Store.Snapshot().Backups()...)
	if err != nil {
		return err
	}

	replaced := false
	for _, repository := range slices.Backward(all) {
		failure := s.syncRepository(ctx, l, repository)
		if err := s.recordDamage(ctx, l, repository, failure); err != nil {
			return err
		}
		if failure != nil && !replaced {
			return failure
		}
		replaced = replaced || len(referenced(s.cfg.Store.Snapshot())[repository]) > 0
	}
	return nil
}

func (s *Service) syncRepository(ctx context.Context, l *location, repository string) error {
	snap := s.cfg.Store.Snapshot() // read first, so that a backup that finishes meanwhile does not count as gone
	stored, err := l.snapshots(ctx, repository)
	if err != nil {
		return err
	}

	var importErr error // the import comes first, because isOfOldCopy needs the rows of expired backups
	if unknown := without(stored, referenced(snap)[repository]); len(unknown) > 0 {
		importErr = l.with(ctx, repository, rest.Read, func(ctx context.Context, r *restic.Repository) error {
			return s.importBackups(ctx, l, r, unknown)
		})
	}

	settings, listed := snap.BackupSettings(), referenced(s.cfg.Store.Snapshot())[repository]
	for _, b := range snap.Backups() {
		// Another writer may have let the backups from before Since expire.
		mayHaveExpired := settings.Paused || b.Time <= settings.Since
		switch lost := checkPresent([]string{b.Snapshot}, stored); {
		case lost == nil || backup.RepositoryOf(b) != repository:
		case !slices.Contains(listed, b.Snapshot): // the import has replaced its row
		case mayHaveExpired && isRetried(importErr): // the next attempt needs it
		case mayHaveExpired && !s.isDamaged(repository):
			s.cfg.Log.Warn("a backup is no longer at the location", "id", b.ID)
			err = s.changeBackups(ctx, l, nil, b.ID)
		default: // its volumes can still be restored
			err = s.recordDamage(ctx, l, repository, lost)
		}
		if err != nil {
			return err
		}
	}
	return importErr
}

// isRetried reports whether a failed import may yet add rows that isOfOldCopy needs, or that need it.
func isRetried(err error) bool {
	return err != nil && !restic.IsDamage(err)
}

// importBackups records the manifests among the given snapshots. It reports damage only if nothing else has failed.
func (s *Service) importBackups(ctx context.Context, l *location, r *restic.Repository, snapshots []string) error {
	entries, failure := backup.ListManifests(ctx, r)
	slices.SortStableFunc(entries, func(a, b backup.ManifestEntry) int { return cmp.Compare(a.Writer, b.Writer) })

	for _, e := range slices.Backward(entries) { // those without a writer come last, for isOfOldCopy
		if !slices.Contains(snapshots, e.Snapshot) {
			continue
		}

		if e.Writer == "" && isRetried(failure) {
			break
		}

		m, err := backup.ReadManifest(ctx, r, e.Snapshot)
		if err == nil {
			err = s.changeBackups(ctx, l, m.Row(l.settings.Writer))
		}
		if err != nil && (failure == nil || restic.IsDamage(failure)) {
			failure = fmt.Errorf("read backup %s from snapshots/%s: %w", e.ID, e.Snapshot, err)
		}
	}
	return failure
}

func without(all, omit []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(omit, s) })
}

// expire deletes the manifests of expired backups. With prune, it also deletes the data that no manifest names.
func (s *Service) expire(ctx context.Context, l *location, prune bool) error {
	if err := s.syncBackups(ctx, l); err != nil {
		return err
	}

	now := s.cfg.Clock()
	for _, b := range deletable(s.cfg.Store.Snapshot(), now) {
		// In this order, a crash leaves a manifest that is imported again, not a row that looks like damage.
		if err := s.changeBackups(ctx, l, nil, b.ID); err != nil {
			return err
		}
		manifest := path.Join(backup.RepositoryOf(b), "snapshots", b.Snapshot)
		if err := l.whileWriter().store.Remove(ctx, manifest); err != nil {
			return err
		}
	}

	if !prune {
		return nil
	}
	if err := s.pruneAll(ctx, l); err != nil {
		return err
	}
	return s.update(ctx, l, func(next *state.BackupSettings) { next.PrunedAt = now.UnixNano() })
}

func (s *Service) pruneAll(ctx context.Context, l *location) (failures error) {
	repositories, err := l.repositories(ctx)
	if err != nil {
		return err
	}

	damaged := slices.Sorted(maps.Keys(s.cfg.Store.Snapshot().BackupSettings().Verification.Errors))
	repositories = append(without(repositories, damaged), damaged...) // those may have no object left

	for i, repository := range repositories {
		s.advance(func(p *api.BackupProgress) { p.Done, p.Total = i, len(repositories) })
		if err := s.checkWriter(ctx, l); err != nil {
			return err
		}

		snap := s.cfg.Store.Snapshot()
		_, needed := referenced(snap)[repository]
		if needed && mayBePruned(snap, repository, s.cfg.Clock()) {
			continue
		}
		if err := s.pruneOrDestroy(ctx, l, repository); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", repository, err))
		}
	}
	return failures
}

func (s *Service) pruneOrDestroy(ctx context.Context, l *location, repository string) error {
	if err := store.RemoveIncomplete(ctx, l.store, repository); err != nil {
		return err
	}

	keep, needed := referenced(s.cfg.Store.Snapshot())[repository]
	switch {
	case needed && s.isDamaged(repository):
		return nil // pruning could delete what a repair needs
	case needed:
		err := l.whileWriter().prune(ctx, repository, keep)
		s.suspect(ctx, l, repository, err)
		return s.recordDamage(ctx, l, repository, err)
	}

	if err := l.whileWriter().destroy(ctx, repository); err != nil {
		return err
	}
	if err := s.setSuspect(ctx, l, repository, false); err != nil || !s.isDamaged(repository) {
		return err
	}
	return s.update(ctx, l, func(next *state.BackupSettings) {
		next.Verification.Errors = maps.Clone(next.Verification.Errors)
		delete(next.Verification.Errors, repository)
	})
}

// prune reduces a repository to the given snapshots.
func (l *location) prune(ctx context.Context, repository string, keep []string) error {
	stored, err := l.snapshots(ctx, repository)
	if err != nil {
		return err
	}
	if err := checkPresent(keep, stored); err != nil {
		return err
	}

	err = l.exclusively(ctx, repository, func(r *restic.Repository, ctx context.Context) error {
		if err := r.Forget(ctx, without(stored, keep)...); err != nil {
			return err
		}
		return r.Prune(ctx)
	})
	if errors.Is(l.explainUnreachable(ctx, err), store.ErrFull) {
		return l.pruneWholePacks(ctx, repository)
	}
	return err
}

// destroy deletes a repository, in an order that leaves a valid one or none if it is interrupted.
func (l *location) destroy(ctx context.Context, repository string) error {
	if err := l.empty(ctx, repository, "snapshots", "index", "data", "locks"); err != nil {
		return err
	}
	if err := l.store.Remove(ctx, path.Join(repository, "config")); err != nil {
		return err
	}
	return l.empty(ctx, repository, "keys")
}
