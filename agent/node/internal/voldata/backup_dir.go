package voldata

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/host/mountsafe"
)

// stNoSymFollow is ST_NOSYMFOLLOW.
const stNoSymFollow = 0x2000

// mountPoint is the path at which restic sees every volume.
func (b *Backups) mountPoint() string { return filepath.Join(b.cfg.Dir, "volume") }

// stagingLink points to the staging directory of a restore, which is on the volume's file system.
func (b *Backups) stagingLink() string { return filepath.Join(b.cfg.Dir, "staging") }

// acquire waits until the caller has an empty working directory to itself.
func (b *Backups) acquire(ctx context.Context) (release func(), err error) {
	select {
	case b.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	if err = b.clean(); err == nil {
		err = errors.Join(os.MkdirAll(filepath.Dir(b.cfg.Dir), 0o711), os.MkdirAll(b.mountPoint(), 0o700))
	}
	if err != nil {
		<-b.turn
		return nil, fmt.Errorf("prepare the working directory of restic: %w", err)
	}
	return func() {
		b.cleanOrLog()
		<-b.turn
	}, nil
}

func (b *Backups) clean() error {
	if b.cfg.Mounts {
		_ = unix.Unmount(b.mountPoint(), unix.MNT_DETACH) // RemoveAll reports a mount that remains
	}
	if staging, err := os.Readlink(b.stagingLink()); err == nil {
		if err := mountsafe.RemoveAll(staging); err != nil {
			return err
		}
	}
	return mountsafe.RemoveAll(b.cfg.Dir)
}

// cleanOrLog cleans up. If the error lasts, the next request fails with it.
func (b *Backups) cleanOrLog() {
	if err := b.clean(); err != nil {
		b.m.Log.Warn("cannot remove the temporary files of a backup or restore", "error", err)
	}
}

// confined calls do with a view of dir in which the kernel follows no symbolic links and opens no devices. restic opens
// files by path, so a task that replaces a directory with a link could otherwise make it read the node's files. live
// means that tasks may be changing dir.
func (b *Backups) confined(dir string, flags uintptr, live bool, do func(dir string) error) (err error) {
	if !b.cfg.Mounts {
		return do(dir)
	}
	view := b.mountPoint()
	if err := unix.Mount(dir, view, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount the volume on %s: %w", view, err)
	}
	defer func() { err = errors.Join(err, unix.Unmount(view, unix.MNT_DETACH)) }()

	var st unix.Statfs_t
	flags |= unix.MS_REMOUNT | unix.MS_BIND | unix.MS_NOSYMFOLLOW | unix.MS_NODEV | unix.MS_NOSUID | unix.MS_NOEXEC
	err = errors.Join(unix.Mount("", view, "", unix.MS_PRIVATE, ""), unix.Mount("", view, "", flags, ""),
		unix.Statfs(view, &st))
	if err != nil {
		return fmt.Errorf("restrict the mount on %s: %w", view, err)
	}
	if live && st.Flags&stNoSymFollow == 0 {
		return errors.New("backing up a directory safely needs Linux 5.10; upgrade the node, or use a pool volume")
	}
	return do(view)
}
