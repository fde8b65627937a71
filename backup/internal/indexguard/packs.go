package indexguard

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/errs"
)

// Index is the index of a repository. Its methods identify packs by their names in the store, and return
// restic.ErrDamaged if an index file is unreadable.
type Index struct {
	Store      store.Store
	Repository string
	Key        restic.MasterKey
}

// Missing returns the packs that the index lists and the store lacks. restic would not upload their blobs again.
// A pack that is too short for its blobs is damage.
func (x Index) Missing(ctx context.Context) (missing []string, _ error) {
	objects, err := x.Store.List(ctx, path.Join(x.Repository, "data"))
	if err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for _, o := range objects {
		sizes[o.Name] = o.Size
	}

	var truncated error
	err = x.walk(ctx, func(pack string, _ []entry, length int64) {
		switch size, stored := sizes[pack]; {
		case !stored:
			missing = append(missing, pack)
		case size < length:
			truncated = fmt.Errorf("%w: the file %s is truncated", restic.ErrDamaged, pack)
		}
	})
	return missing, errs.First(err, truncated)
}

// Unshared returns those of the packs that have no blob in common with the rest of the repository.
func (x Index) Unshared(ctx context.Context, packs []string) ([]string, error) {
	given, holders := map[string]bool{}, map[entry][]string{}
	for _, pack := range packs {
		given[pack] = true
	}
	err := x.walk(ctx, func(pack string, blobs []entry, _ int64) {
		if given[pack] {
			for _, blob := range blobs {
				holders[blob] = append(holders[blob], pack)
			}
		}
	})
	if err != nil {
		return nil, err
	}

	unshared := maps.Clone(given)
	err = x.walk(ctx, func(pack string, blobs []entry, _ int64) {
		if given[pack] {
			return
		}
		for _, blob := range blobs {
			for _, holder := range holders[blob] {
				delete(unshared, holder)
			}
		}
	})
	return slices.Sorted(maps.Keys(unshared)), err
}

// walk calls visit with each pack in each index file, and the length that its blobs require.
func (x Index) walk(ctx context.Context, visit func(pack string, blobs []entry, length int64)) error {
	files, err := x.Store.List(ctx, path.Join(x.Repository, "index"))
	if err != nil {
		return err
	}

	var blobs []entry
	var length int64
	collect := func(e entry, end int64) {
		switch e.kind {
		case kindData, kindTree:
			blobs, length = append(blobs, e), max(length, end)
		case kindPack: // follows its blobs
			visit(fmt.Sprintf("%s/data/%x/%x", x.Repository, e.id[:1], e.id[:]), blobs, length)
			blobs, length = blobs[:0], 0
		}
	}

	for _, o := range files {
		if _, isIndex := parseID(path.Base(o.Name)); !isIndex {
			continue
		}
		sealed, err := download(ctx, x.Store, o.Name)
		if err != nil {
			return err
		}
		if err := read(x.Key, sealed, collect); err != nil {
			return fmt.Errorf("%w: %s: %v", restic.ErrDamaged, o.Name, err)
		}
	}
	return nil
}
