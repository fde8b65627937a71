package backupnode

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/mountsafe"
	"github.com/drover-io/drover/state"
)

// stNoSymFollow is ST_NOSYMFOLLOW.
const stNoSymFollow = 0x2000

// restoreInfix separates BackupConfig.Dir from the namespace in the path of a restore's workDir.
const restoreInfix = "-restore-"

// workDir holds the temporary files and the mount of one request at a time.
type workDir struct {
	path   string
	mounts bool // see BackupConfig.Mounts
}

func (b *Backups) backupDir() workDir { return workDir{b.cfg.Dir, b.cfg.Mounts} }

// restoreDir returns the directory for restoring a volume. Each namespace has its own, so that a restore waits neither
// for a backup nor for another team.
func (b *Backups) restoreDir(key string) workDir {
	namespace, _ := state.SplitVolumeKey(key)
	return workDir{b.cfg.Dir + restoreInfix + url.PathEscape(namespace), b.cfg.Mounts}
}

// mountPoint is the path at which restic sees every volume.
func (w workDir) mountPoint() string { return filepath.Join(w.path, "volume") }

// stagingLink points to the staging directory of a restore, which is on the volume's file system.
func (w workDir) stagingLink() string { return filepath.Join(w.path, "staging") }

// acquire waits until the caller has a working directory to itself, and empties it.
func (b *Backups) acquire(ctx context.Context, w workDir) (release func(), err error) {
	unlock, err := b.dirs.LockContext(ctx, w.path)
	if err != nil {
		return nil, err
	}

	if err = w.clean(); err == nil {
		err = errors.Join(os.MkdirAll(filepath.Dir(w.path), 0o711), os.MkdirAll(w.mountPoint(), 0o700))
	}
	if err != nil {
		unlock()
		return nil, fmt.Errorf("prepare the working directory of restic: %w", err)
	}
	return func() {
		b.cleanOrLog(w)
		unlock()
	}, nil
}

func (w workDir) clean() error {
	if w.mounts {
		_ = unix.Unmount(w.mountPoint(), unix.MNT_DETACH) // RemoveAll reports a mount that remains
	}
	if staging, err := os.Readlink(w.stagingLink()); err == nil {
		if err := mountsafe.RemoveAll(staging); err != nil {
			return err
		}
	}
	return mountsafe.RemoveAll(w.path)
}

// cleanOrLog cleans up. If the error lasts, the next request fails with it.
func (b *Backups) cleanOrLog(w workDir) {
	if err := w.clean(); err != nil {
		b.m.Log.Warn("cannot remove the temporary files of a backup or restore", "error", err)
	}
}

// cleanAll removes all working directories. None may be in use.
func (b *Backups) cleanAll() {
	b.cleanOrLog(b.backupDir())

	parent, name := filepath.Split(b.cfg.Dir)
	entries, _ := os.ReadDir(parent) // it may not exist yet, and acquire reports other errors
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), name+restoreInfix) {
			b.cleanOrLog(workDir{filepath.Join(parent, e.Name()), b.cfg.Mounts})
		}
	}
}

// confined calls do with a view of dir in which the kernel follows no symbolic links and opens no devices. restic opens
// files by path, so a task that replaces a directory with a link could otherwise make it read the node's files. live
// means that tasks may be changing dir.
func (w workDir) confined(dir string, flags uintptr, live bool, do func(dir string) error) (err error) {
	if !w.mounts {
		return do(dir)
	}
	view := w.mountPoint()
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
