package backupnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/volumes"
)

// restic reads the holes of sparse files, and a file once for each hard link. A small volume could therefore keep the
// backups of all other volumes waiting for days. After sizePatience, the files of a volume may be at most maxInflation
// times as large as the space that they occupy, plus sizeAllowance.
const (
	sizePatience  = 5 * time.Minute
	maxInflation  = 100
	sizeAllowance = 16 << 30
)

// sizeLimit decides whether the backup of a directory may continue.
type sizeLimit struct {
	dir       string
	started   time.Time
	allocated int64 // bytes at the last measurement
}

func (l *sizeLimit) allows(apparent int64) bool {
	return apparent <= sizeAllowance+maxInflation*l.allocated
}

// check returns an error if the files that restic has found, with a total length of apparent, take too long to read.
func (l *sizeLimit) check(ctx context.Context, apparent int64) error {
	if l.allows(apparent) || time.Since(l.started) < sizePatience {
		return nil
	}

	// The trailing dot follows a link to a volume that an operator has moved.
	size, err := diskspace.Measure(ctx, l.dir+"/.")
	l.allocated = size.Bytes
	switch {
	case l.allows(apparent):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("its sparse files or hard links occupy %d MiB, but %d GiB would have to be read; "+
		"remove them, or exclude the volume with backup = false", l.allocated>>20, apparent>>30)
}

// allocatedBytes returns SavedVolume.Allocated for a directory. A restore does not depend on it.
func allocatedBytes(ctx context.Context, dir string) int64 {
	size, err := diskspace.Measure(ctx, dir+"/.")
	if err != nil {
		return 0
	}
	return max(1, size.Bytes)
}

// restoreFiles writes the files of a backup into an empty directory. It takes the slower way that keeps all holes only
// if the files would otherwise take too much space.
func restoreFiles(ctx context.Context, r *restic.Repository, from *api.SavedVolume, dir string, limits volumes.Limits,
	progress restic.Progress) error {
	var st unix.Statfs_t
	free, freeErr := limits.Free()
	program, err := restic.Find()
	if err := errs.First(err, freeErr, unix.Statfs(dir, &st)); err != nil {
		return err
	}

	limit := denseLimit(from.Allocated, min(free, int64(st.Bavail)*st.Bsize), program.Sparse())
	dense := from.Bytes
	if dense > limit {
		if dense, err = r.DenseSize(ctx, from.Snapshot); err != nil {
			return err
		}
	}

	if dense > limit {
		err := r.RestoreSparse(ctx, from.Snapshot, dir)
		if err == nil || ctx.Err() != nil || errors.Is(err, restic.ErrNoSpace) {
			return err
		}

		// restic cannot put all attribute names into an archive. The files may fit anyway, and damage shows again.
		if err := removeEntries(dir); err != nil {
			return err
		}
	}
	return r.Restore(ctx, from.Snapshot, dir, progress)
}

func removeEntries(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errs.First(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}

// denseLimit returns the size, with all holes filled, up to which restic may write the files. allocated is 0 if it is
// unknown. sparse means that restic keeps long holes.
func denseLimit(allocated, free int64, sparse bool) int64 {
	limit := free - free/10 // for directories, and the unused ends of blocks
	if allocated > 0 && !sparse {
		limit = min(limit, allocated+allocated/10+1<<20)
	}
	return max(limit, allocated)
}
