package backupleader

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/backup/internal/indexguard"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/errs"
)

// probe tests a location. One that the cluster owns may be full, because new settings are the way to free it.
func (l *location) probe(ctx context.Context, owned bool) error {
	err := store.Probe(ctx, l.store)
	mayBeWrongKey := l.newAccessKey && errors.Is(err, store.ErrReadOnly)
	if owned && errors.Is(err, store.ErrFull) && !mayBeWrongKey {
		return nil
	}
	return err
}

// explainUnreachable tells a full location from an unreachable one. A server may refuse a large upload by closing the
// connection.
func (l *location) explainUnreachable(ctx context.Context, err error) error {
	if errors.Is(err, store.ErrUnreachable) {
		if refused := store.Probe(ctx, l.store); errors.Is(refused, store.ErrFull) {
			return refused
		}
	}
	return err
}

// stagePruning returns a repository as it would be without the packs that no snapshot needs.
func (l *location) stagePruning(ctx context.Context, repository string) (*store.Staged, error) {
	staged := store.Stage(l.store)
	return staged, l.through(staged).exclusively(ctx, repository, (*restic.Repository).PruneWholePacks)
}

// pruneWholePacks deletes the packs that no snapshot needs, even if the location accepts no upload.
//
// restic stores a new index first. If that does not fit, the packs go first, and the old index lists them until the new
// one fits. Every snapshot stays readable meanwhile, and repairIndex keeps backups from relying on the deleted packs.
func (l *location) pruneWholePacks(ctx context.Context, repository string) error {
	staged, err := l.stagePruning(ctx, repository)
	if err != nil {
		return err
	}
	added, removed := staged.Changes()
	var packs, indexes []string
	for _, name := range removed {
		if strings.HasPrefix(name, repository+"/data/") {
			packs = append(packs, name)
		} else {
			indexes = append(indexes, name)
		}
	}

	err = l.explainUnreachable(ctx, l.write(ctx, added))
	if errors.Is(err, store.ErrFull) {
		if err := l.removeUnshared(ctx, repository, packs); err != nil {
			return err
		}
		err = l.write(ctx, added)
	}
	if err != nil {
		return err
	}
	return l.remove(ctx, slices.Concat(indexes, packs))
}

// removeUnshared deletes unused packs that the index still lists. It keeps those with a second copy of a blob, because
// a restore may choose that copy.
func (l *location) removeUnshared(ctx context.Context, repository string, packs []string) error {
	index, err := l.index(ctx, repository)
	if err != nil {
		return err
	}
	unshared, err := index.Unshared(ctx, packs)
	if err != nil {
		return err
	}
	return l.remove(ctx, unshared)
}

// repairIndex removes missing packs from the index. It reports damage if a snapshot needs one of them.
func (s *Service) repairIndex(ctx context.Context, l *location, repository string) error {
	if missing, err := l.missingPacks(ctx, repository); err != nil || len(missing) == 0 {
		return err
	}

	if _, err := l.stagePruning(ctx, repository); err != nil { // finds damage even during a restore
		return err
	}
	err := s.pruning.run(ctx, func(ctx context.Context) error { return l.pruneWholePacks(ctx, repository) })
	if err != nil {
		return err
	}

	missing, err := l.missingPacks(ctx, repository)
	if err == nil && len(missing) > 0 {
		return fmt.Errorf("the index of %s lists deleted data; try again when no restore is running", repository)
	}
	return err
}

func (l *location) missingPacks(ctx context.Context, repository string) ([]string, error) {
	if files, err := l.store.List(ctx, path.Join(repository, "index")); err != nil || len(files) == 0 {
		return nil, err
	}

	index, err := l.index(ctx, repository)
	if err != nil {
		return nil, err
	}
	return index.Missing(ctx)
}

func (l *location) index(ctx context.Context, repository string) (indexguard.Index, error) {
	key, err := l.masterKey(ctx, repository)
	return indexguard.Index{Store: l.store, Repository: repository, Key: key}, err
}

func (l *location) write(ctx context.Context, objects map[string][]byte) error {
	for name, data := range objects {
		if err := errs.First(store.Write(ctx, l.store, name, data), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

func (l *location) remove(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := errs.First(l.store.Remove(ctx, name), ctx.Err()); err != nil { // a directory ignores ctx
			return err
		}
	}
	return nil
}
