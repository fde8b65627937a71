package livedir

import (
	"context"
	"fmt"
	"hash/maphash"

	"golang.org/x/sys/unix"
)

// Version identifies the state of a directory tree. Its size does not depend on the number of files.
type Version struct {
	dir  string
	seed maphash.Seed
	sum  uint64
}

// Watch returns the version of a directory. It can take as long as a flush of the file system.
func Watch(ctx context.Context, dir string) (*Version, error) {
	v := &Version{dir: dir, seed: maphash.MakeSeed()}
	if err := baseline(ctx, dir, v.add); err != nil {
		return nil, fmt.Errorf("list the files: %w", err)
	}
	return v, nil
}

// Look is like Watch, but neither waits nor flushes. It suffices if no task is using the directory yet.
func Look(ctx context.Context, dir string) (*Version, error) {
	v := &Version{dir: dir, seed: maphash.MakeSeed()}
	if err := scan(ctx, dir, v.add); err != nil {
		return nil, fmt.Errorf("list the files: %w", err)
	}
	return v, nil
}

func (v *Version) add(name string, st *unix.Stat_t) error {
	type entry struct {
		name  string
		stamp stamp
	}
	v.sum += maphash.Comparable(v.seed, entry{name, stampOf(st)}) // the order of the entries does not matter
	return nil
}

// Changed reports whether anything in the directory may have changed since v was taken. See also HidesWrites.
func (v *Version) Changed(ctx context.Context) (bool, error) {
	now := &Version{dir: v.dir, seed: v.seed}
	if err := scan(ctx, v.dir, now.add); err != nil {
		return false, fmt.Errorf("list the files: %w", err)
	}
	return now.sum != v.sum, nil
}
