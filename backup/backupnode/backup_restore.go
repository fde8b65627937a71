package backupnode

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/internal/fileattrs"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/volumes"
)

// Restore replaces the contents of a volume with those of a backup, and keeps the previous ones. On error it changes
// nothing.
func (b *Backups) Restore(ctx context.Context, req *api.NodeRestoreRequest,
	progress func(api.NodeBackupProgress)) (res api.RestoredVolume, err error) {
	work := b.restoreDir(req.Volume.Key)
	release, err := b.acquire(ctx, work)
	if err != nil {
		return res, err
	}
	defer release()

	v := req.Volume
	v.KeepAs = cmp.Or(v.KeepAs, "before-restore")
	if err := b.m.startImport(v.Key); err != nil {
		return res, err
	}
	defer b.m.importing.Delete(v.Key)

	if req.IfEmpty {
		if res.Skipped, err = b.m.hasFiles(ctx, &v, ""); err != nil || res.Skipped {
			return res, apiError(&v, err)
		}
	}

	replace := b.restoreDirectory
	if v.PoolID != "" {
		replace = func(ctx context.Context, v *api.VolumeDataRequest, extract extractFunc) (string, error) {
			return b.restoreImage(ctx, v, max(1, cmp.Or(req.From.Allocated, req.From.Bytes)), extract)
		}
	}
	res.Previous, err = replace(ctx, &v, func(dir string, limits volumes.Limits) error {
		t := &transfer{server: b.cfg.Server(req.Gateway), access: req.Access, progress: progress,
			restoreSize: req.From.Bytes, state: api.NodeBackupProgress{Key: v.Key}}
		return work.extract(ctx, t, &req.From, dir, limits)
	})
	return res, apiError(&v, err)
}

// hasFiles reports whether a volume, or a snapshot of a pool volume, is not empty.
func (m *Manager) hasFiles(ctx context.Context, v *api.VolumeDataRequest, snapshot string) (has bool, err error) {
	var dir string
	if v.PoolID == "" {
		dir, err = m.directory(v)
	} else if err = m.Pools.WithPrimary(v.PoolID, v.Generation, noChange); err == nil {
		handle := "restore-" + rand.Text()
		defer m.unmountExport(context.WithoutCancel(ctx), v.PoolID, handle)
		dir, err = m.Pools.Pool().MountSnapshot(ctx, v.PoolID, snapshot, handle)
	}
	if err != nil {
		return false, err
	}

	empty, err := isEmpty(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return !empty, err
}

// restoreImage is like replaceImage, but keeps no snapshot of an empty volume.
func (b *Backups) restoreImage(ctx context.Context, v *api.VolumeDataRequest, size int64,
	extract extractFunc) (string, error) {
	previous, err := b.m.replaceImage(ctx, v, size, extract)

	// The size does not show how many inodes the files need.
	var refusal *api.Error
	if errors.As(err, &refusal) && refusal.Code == api.CodeTooLarge && b.m.Pools.Grows(v.PoolID) {
		previous, err = b.m.importImage(ctx, v, extract)
	}
	if err != nil {
		return "", err
	}
	has, err := b.m.hasFiles(ctx, v, previous)
	if err == nil && !has && b.m.Pools.Pool().DeleteSnapshot(ctx, v.PoolID, previous) == nil {
		return "", nil
	}
	return previous, nil
}

// restoreDirectory replaces a created or named volume. It returns the directory with its previous files, if any.
func (b *Backups) restoreDirectory(ctx context.Context, v *api.VolumeDataRequest, extract extractFunc) (string, error) {
	check := func() (string, error) {
		dir, err := b.m.directory(v)
		return dir, errs.First(err, b.m.checkUnwritten(v), ctx.Err())
	}
	dir, err := check()
	if err != nil {
		return "", err
	}
	if target, err := filepath.EvalSymlinks(dir); err == nil { // an operator may have moved it to another disk
		dir = target
	}
	if err := volumes.CheckExchange(dir); err != nil {
		return "", api.NewError(api.CodeConflict, "", "%s", err)
	}

	// The names of volumes and of their directories do not start with a dot.
	parent := filepath.Dir(dir)
	staging := filepath.Join(parent, ".restore-"+rand.Text())
	link := b.restoreDir(v.Key).stagingLink()
	err = errs.First(os.MkdirAll(parent, 0o711), os.Symlink(staging, link), os.Mkdir(staging, 0o700))
	if err == nil {
		err = extract(staging, directoryLimits(staging))
	}
	if err == nil {
		_, err = check()
	}
	if err != nil {
		return "", err
	}

	defer b.cfg.Changed()
	previous, err := volumes.Exchange(dir, staging)
	if err != nil || previous == "" {
		return "", err
	}
	b.m.Log.Info("replaced the contents of a volume", "volume", v.Key, "previous", previous)
	return previous, nil
}

// extract writes a backup into an empty directory.
func (w workDir) extract(ctx context.Context, t *transfer, from *api.SavedVolume, dir string,
	limits volumes.Limits) error {
	t.check = func() error {
		if free, err := limits.Free(); err != nil || free >= 0 {
			return err
		}
		return restic.ErrNoSpace
	}
	err := t.check()
	if err == nil {
		err = t.run(ctx, w.path, func(ctx context.Context, r *restic.Repository) error {
			return w.confined(dir, 0, false, func(dir string) error {
				if err := restoreFiles(ctx, r, from, dir, limits, t.advance); err != nil {
					return err
				}
				return restoreAttributes(ctx, r, from.Snapshot, dir)
			})
		})
	}
	if errors.Is(err, restic.ErrNoSpace) {
		return errDoesNotFit(cmp.Or(from.Allocated, from.Bytes))
	}
	if err != nil {
		return err
	}

	if from.Bytes == 0 {
		if err := os.Remove(filepath.Join(dir, emptyMarker)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return errs.First(os.Lchown(dir, from.UID, from.GID), unix.Chmod(dir, from.Mode))
}

func restoreAttributes(ctx context.Context, r *restic.Repository, snapshot, dir string) error {
	tags, err := r.Tags(ctx, snapshot)
	if err != nil {
		return err
	}
	return fileattrs.Apply(dir, tags)
}

func errDoesNotFit(bytes int64) error {
	text := fmt.Sprintf("the files of the backup (%d MiB) do not fit into the volume or onto its node", bytes>>20)
	return api.NewError(api.CodeTooLarge, "the volume has not changed; grow it, or free space on its node", "%s", text)
}
