package indexguard

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/drover-io/drover/internal/backup/restic"
	"github.com/drover-io/drover/internal/backup/store"
)

// Index is the index of a repository. Its methods identify packs by their names in the store, and return
// restic.ErrDamaged if an index file is unreadable.
type Index struct {
	Store      store.Store
	Repository string
	Key        restic.MasterKey
}

// Missing returns the packs that the index lists and the store lacks. restic would not upload their blobs again.
func (x Index) Missing(ctx context.Context) (missing []string, _ error) {
	objects, err := x.Store.List(ctx, path.Join(x.Repository, "data"))
	if err != nil {
		return nil, err
	}
	stored := map[string]bool{}
	for _, o := range objects {
		stored[o.Name] = true
	}

	err = x.walk(ctx, func(pack string, _ []entry) {
		if !stored[pack] {
			missing = append(missing, pack)
		}
	})
	return missing, err
}

// Unshared returns those of the packs that have no blob in common with the rest of the repository.
func (x Index) Unshared(ctx context.Context, packs []string) ([]string, error) {
	given, holders := map[string]bool{}, map[entry][]string{}
	for _, pack := range packs {
		given[pack] = true
	}
	err := x.walk(ctx, func(pack string, blobs []entry) {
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
	err = x.walk(ctx, func(pack string, blobs []entry) {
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

// walk calls visit with each pack in each index file.
func (x Index) walk(ctx context.Context, visit func(pack string, blobs []entry)) error {
	files, err := x.Store.List(ctx, path.Join(x.Repository, "index"))
	if err != nil {
		return err
	}

	var blobs []entry
	collect := func(e entry) {
		switch e.kind {
		case kindData, kindTree:
			blobs = append(blobs, e)
		case kindPack: // follows its blobs
			visit(fmt.Sprintf("%s/data/%x/%x", x.Repository, e.id[:1], e.id[:]), blobs)
			blobs = blobs[:0]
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
