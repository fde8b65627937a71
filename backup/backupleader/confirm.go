package backupleader

import (
	"context"
	"fmt"
	"path"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/state"
)

// writtenBy returns the repositories to which a backup has added a snapshot.
func writtenBy(b *state.Backup) []string {
	all := []string{backup.RepositoryOf(b)}
	for _, v := range b.Volumes {
		if v.Error == "" && v.Snapshot != "" {
			all = append(all, v.Repository)
		}
	}
	return all
}

func (l *location) indexFiles(ctx context.Context, repository string) (names []string, _ error) {
	objects, err := l.store.List(ctx, path.Join(repository, "index"))
	for _, o := range objects {
		names = append(names, o.Name)
	}
	return names, err
}

// noteIndex remembers the index files on which the running backup may rely.
func (l *location) noteIndex(ctx context.Context, repository string) error {
	names, err := l.indexFiles(ctx, repository)
	l.indexes.Store(repository, names)
	return err
}

// confirm fails if data that a backup needs was deleted while it ran.
func (s *Service) confirm(ctx context.Context, l *location, b *state.Backup) error {
	needed := references{}
	needed.addBackup(b)

	for _, repository := range writtenBy(b) {
		damage := l.checkUnchanged(ctx, repository, needed[repository])
		if err := s.recordDamage(ctx, l, repository, damage); err != nil {
			return err
		}
		if damage != nil {
			return fmt.Errorf("objects of %s were deleted during the backup; the next one uploads that data again: %w",
				repository, damage)
		}
	}
	return nil
}

// checkUnchanged verifies the structure of snapshots if their repository has lost an object since noteIndex.
func (l *location) checkUnchanged(ctx context.Context, repository string, snapshots []string) error {
	noted, _ := l.indexes.Load(repository)
	before, prepared := noted.([]string)
	if !prepared {
		return nil
	}

	missing, err := l.missingPacks(ctx, repository)
	if err != nil {
		return err
	}
	now, err := l.indexFiles(ctx, repository)
	if err != nil || len(missing)+len(without(before, now)) == 0 {
		return err
	}
	return l.verify(ctx, repository, snapshots, 1, maxParts)
}
