package csi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"
)

// ErrDeadMount means that a mount will never work again, for example because its FUSE daemon has exited.
var ErrDeadMount = errors.New("the mount has lost its file system")

// MountPoint is an entry of the mount table.
type MountPoint struct {
	Path string
	Root string // the directory of the file system that is mounted
}

// Host is the machine on which plugins run. Simulations replace it. Paths must not contain symbolic links.
type Host interface {
	// Connect returns a Transport to the plugin whose mount_dir is dir.
	Connect(dir string) Transport
	// Mounts returns the mounts at and below dir, latest first. It does not access them.
	Mounts(dir string) ([]MountPoint, error)
	// Check accesses a mount. It returns ErrDeadMount, or another error if the file system does not respond.
	Check(ctx context.Context, path string) error
	// Unmount removes the latest mount at path, unless it is in use.
	Unmount(ctx context.Context, path string) error
}

// syscallTimeout limits the wait for a file system whose server may be unreachable.
const syscallTimeout = 10 * time.Second

// LocalHost is the Host on which this process runs. The zero value is ready to use.
type LocalHost struct {
	calls singleflight.Group
}

// Connect implements Host.
func (*LocalHost) Connect(dir string) Transport { return Socket(dir) }

// Mounts implements Host.
func (*LocalHost) Mounts(dir string) (list []MountPoint, err error) {
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
	for _, m := range slices.Backward(mounts) {
		list = append(list, MountPoint{Path: m.Mountpoint, Root: m.Root})
	}
	return list, err
}

// Check implements Host.
func (h *LocalHost) Check(ctx context.Context, path string) error {
	return h.bounded(ctx, "statfs "+path, func() error {
		// Unlike stat, statfs is not served from a cache. Other errors, such as EIO after a timeout, may pass.
		switch err := unix.Statfs(path, &unix.Statfs_t{}); err {
		case unix.ENOTCONN, unix.ECONNABORTED, unix.ESTALE:
			return fmt.Errorf("%w: %w", ErrDeadMount, err)
		}
		return nil
	})
}

// Unmount implements Host.
func (h *LocalHost) Unmount(ctx context.Context, path string) error {
	return h.bounded(ctx, "unmount "+path, func() error {
		if err := unix.Unmount(path, unix.UMOUNT_NOFOLLOW); err != nil && err != unix.EINVAL && err != unix.ENOENT {
			return fmt.Errorf("unmount %s: %w", path, err)
		}
		return nil
	})
}

// bounded runs a system call that may block forever. At most one thread is blocked for each key.
func (h *LocalHost) bounded(ctx context.Context, key string, f func() error) error {
	timer := time.NewTimer(syscallTimeout)
	defer timer.Stop()
	select {
	case result := <-h.calls.DoChan(key, func() (any, error) { return nil, f() }):
		return result.Err
	case <-timer.C:
		return fmt.Errorf("the file system has not responded for %s", syscallTimeout)
	case <-ctx.Done():
		return ctx.Err()
	}
}
