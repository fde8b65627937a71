package backupleader

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

// verifyParts is the number of daily verifications that together read all data.
const verifyParts = 30

func (s *Service) verifyAll(ctx context.Context, l *location) error { return s.verify(ctx, l, true) }

func (s *Service) verifyPart(ctx context.Context, l *location) error { return s.verify(ctx, l, false) }

// verify checks the structure of each repository, reads all of its data or the next part, and commits the result.
func (s *Service) verify(ctx context.Context, l *location, all bool) error {
	if l.settings.Paused { // the cluster that writes may have let backups expire
		if err := s.syncBackups(ctx, l); err != nil {
			return err
		}
	}

	last := s.cfg.Store.Snapshot().BackupSettings().Verification
	result := state.BackupVerification{Part: last.Part%verifyParts + 1, Errors: map[string]string{}}
	maps.Copy(result.Errors, last.Errors) // damage stays known until its repository passes or is deleted

	snap := s.cfg.Store.Snapshot()
	wanted, current := referenced(snap), Damaged(snap)
	maps.DeleteFunc(wanted, func(repository string, _ []string) bool {
		replaced := last.Errors[repository] != "" && !slices.Contains(current, repository)
		return replaced && !all
	})
	for i, repository := range slices.Sorted(maps.Keys(wanted)) {
		s.advance(func(p *api.BackupProgress) { p.Done, p.Total = i, len(wanted) })

		part, parts := result.Part, verifyParts
		suspect := s.isSuspect(repository)
		if all || suspect || last.Errors[repository] != "" { // a part would not show that there is no damage
			part, parts = 1, 1
		}

		switch err := l.verify(ctx, repository, wanted[repository], part, parts); {
		case err == nil:
			delete(result.Errors, repository)
		default:
			if err := s.recordDamage(ctx, l, repository, err); err != nil { // the rest may fail or be canceled
				return err
			}
			result.Errors[repository] = shorten(err.Error())
		}

		if suspect {
			if err := s.setSuspect(ctx, l, repository, false); err != nil {
				return err
			}
		}
	}

	result.Time = s.cfg.Clock().UnixNano()
	return s.update(ctx, l, func(next *state.BackupSettings) {
		result.Suspects = next.Verification.Suspects
		next.Verification = result
	})
}

func (l *location) verify(ctx context.Context, repository string, snapshots []string, part, parts int) error {
	stored, err := l.snapshots(ctx, repository)
	if err != nil {
		return err
	}
	if err := checkPresent(snapshots, stored); err != nil {
		return err
	}

	if !ofCluster(repository) { // a node may have added unreadable snapshots, which no backup needs
		l = l.through(selection{l.store, snapshots})
	}

	// The index of a full location may list packs that pruning has deleted. Pruning fails if a snapshot needs them.
	missing, err := l.missingPacks(ctx, repository)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		staged, err := l.stagePruning(ctx, repository)
		if err != nil {
			return err
		}
		l = l.through(staged)
	}

	return l.with(ctx, repository, rest.Read, func(ctx context.Context, r *restic.Repository) error {
		return r.Check(ctx, part, parts)
	})
}

// selection is a store that lists only the given snapshots.
type selection struct {
	store.Store
	snapshots []string
}

// List implements store.Store.
func (s selection) List(ctx context.Context, dir string) ([]store.Object, error) {
	objects, err := s.Store.List(ctx, dir)
	return slices.DeleteFunc(objects, func(o store.Object) bool {
		return path.Base(dir) == "snapshots" && !slices.Contains(s.snapshots, path.Base(o.Name))
	}), err
}

// checkPresent returns an error if a snapshot has been deleted, which restic cannot know.
func checkPresent(wanted, stored []string) error {
	if missing := without(wanted, stored); len(missing) > 0 {
		return fmt.Errorf("%w: the file snapshots/%s is missing", restic.ErrDamaged, missing[0])
	}
	return nil
}
