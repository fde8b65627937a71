package offsite

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/backup/backupmanifest"
	"github.com/drover-io/drover/internal/backup/rest"
	"github.com/drover-io/drover/internal/backup/restic"
	"github.com/drover-io/drover/internal/backup/store"
	"github.com/drover-io/drover/state"
)

// references lists snapshots by repository.
type references map[string][]string

func (r references) add(repository, snapshot string) {
	if snapshot != "" && !slices.Contains(r[repository], snapshot) {
		r[repository] = append(r[repository], snapshot)
	}
}

// referenced returns the snapshots that must exist.
func referenced(snap *state.Snapshot) references {
	r := references{clusterRepository: nil}
	for _, b := range snap.Backups() {
		r.add(clusterRepository, b.Snapshot)
		for _, image := range b.Images {
			r.add(clusterRepository, image.Snapshot)
		}
		for _, v := range b.Volumes {
			r.add(v.Repository, v.Snapshot)
		}
	}

	for _, restore := range snap.VolumeRestores() {
		if restore.Ended == 0 {
			r.add(restore.From.Repository, restore.From.Snapshot)
		}
	}
	return r
}

// syncBackups makes the list of backups match the manifests at the location.
func (s *Service) syncBackups(ctx context.Context, l *location) error {
	snap := s.cfg.Store.Snapshot() // read first, so that a backup that finishes meanwhile does not count as gone
	stored, err := l.snapshots(ctx, clusterRepository)
	if err != nil {
		return err
	}

	var gone []string
	for _, b := range snap.Backups() {
		if !slices.Contains(stored, b.Snapshot) {
			s.cfg.Log.Warn("a backup is no longer at the location", "id", b.ID)
			gone = append(gone, b.ID)
		}
	}

	unknown := without(stored, referenced(snap)[clusterRepository])
	if err := s.changeBackups(ctx, l, nil, gone...); err != nil || len(unknown) == 0 {
		return err
	}
	return l.with(ctx, clusterRepository, rest.Read, func(ctx context.Context, r *restic.Repository) error {
		return s.importBackups(ctx, l, r, unknown)
	})
}

// importBackups records the manifests among the given snapshots.
func (s *Service) importBackups(ctx context.Context, l *location, r *restic.Repository, snapshots []string) error {
	entries, failure := backupmanifest.List(ctx, r)
	for _, e := range slices.Backward(entries) {
		if !slices.Contains(snapshots, e.Snapshot) {
			continue
		}

		m, err := backupmanifest.Read(ctx, r, e.Snapshot)
		if err == nil {
			err = s.changeBackups(ctx, l, &m.Backup)
		}
		if err != nil && failure == nil {
			failure = fmt.Errorf("read backup %s from %s/snapshots/%s: %w", e.ID, clusterRepository, e.Snapshot, err)
		}
	}
	return failure
}

func without(all, omit []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(omit, s) })
}

// expire deletes the manifests of expired backups. With prune, it also deletes the data that no manifest names.
func (s *Service) expire(ctx context.Context, l *location, prune bool) error {
	if l.settings.Verification.Errors[clusterRepository] != "" {
		return nil // a lost manifest may be brought back, and then needs its data
	}

	stored, err := l.snapshots(ctx, clusterRepository)
	if err != nil {
		return err
	}
	// Another writer may have let the backups from before Since expire.
	lost := func(b *state.Backup) bool { return b.Time > l.settings.Since && !slices.Contains(stored, b.Snapshot) }
	if slices.ContainsFunc(s.cfg.Store.Snapshot().Backups(), lost) {
		return s.verifyPart(ctx, l) // records the damage
	}
	if err := s.syncBackups(ctx, l); err != nil {
		return err
	}

	now := s.cfg.Clock()
	for _, b := range expired(s.cfg.Store.Snapshot().Backups(), l.settings.Retention, now) {
		// In this order, a crash leaves a manifest that is imported again, not a row that looks like damage.
		if err := s.changeBackups(ctx, l, nil, b.ID); err != nil {
			return err
		}
		if err := l.store.Remove(ctx, path.Join(clusterRepository, "snapshots", b.Snapshot)); err != nil {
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

	for i, repository := range repositories {
		s.advance(func(p *api.BackupProgress) { p.Done, p.Total = i, len(repositories) })
		if err := l.checkMarker(ctx); err != nil {
			return err
		}
		if l.settings.Verification.Errors[repository] != "" {
			continue // pruning could delete what a repair needs
		}

		if err := l.prune(ctx, repository, referenced(s.cfg.Store.Snapshot())[repository]); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", repository, err))
		}
	}
	return failures
}

// prune reduces a repository to the given snapshots. It deletes that of a volume if there are none.
func (l *location) prune(ctx context.Context, repository string, keep []string) error {
	if err := store.RemoveIncomplete(ctx, l.store, repository); err != nil {
		return err
	}
	if len(keep) == 0 && repository != clusterRepository {
		return l.destroy(ctx, repository)
	}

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
	if errors.Is(err, store.ErrFull) {
		return l.exclusively(ctx, repository, (*restic.Repository).PruneWholePacks)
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
