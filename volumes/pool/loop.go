package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
)

const (
	loopControl = "/dev/loop-control"
	// detachTimeout is how long to wait for a loop device to detach. The kernel does so asynchronously.
	detachTimeout = 5 * time.Second
	detachPoll    = 5 * time.Millisecond
)

// attach returns an open loop device for an image. The device detaches itself when it is neither open nor mounted.
//
// Two devices for one image would corrupt its file system, so an existing device is reused. Each device holds a lock on
// its image, which makes a second one impossible even if the first cannot be found.
func attach(ctx context.Context, image string) (*os.File, error) {
	f, err := openBackingFile(image)
	if err != nil {
		return nil, err
	}
	defer f.Close() // the device has its own reference, which keeps the lock
	var dev *os.File
	err = retryWhileBusy(ctx, func() error {
		if unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
			dev, err = configureLoop(f)
			return err
		}
		if dev = findLoop(image); dev == nil {
			return fmt.Errorf("%s is locked by another process: %w", image, ErrBusy)
		}
		return nil
	})
	return dev, err
}

// retryWhileBusy calls f until it returns something other than ErrBusy, for up to detachTimeout.
func retryWhileBusy(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, detachTimeout)
	defer cancel()
	for {
		if err := f(); !errors.Is(err, ErrBusy) || pause.For(ctx, detachPoll) != nil {
			return err
		}
	}
}

// configuring is held from finding a free loop device until it is in use. The kernel offers the same one to everybody,
// so of many volumes that start together, some would lose the race until detachTimeout.
var configuring sync.Mutex

func configureLoop(image *os.File) (*os.File, error) {
	configuring.Lock()
	defer configuring.Unlock()

	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close() // nothing is written
	n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, fmt.Errorf("find a free loop device: %w", err)
	}
	dev, err := openLoop(fmt.Sprint("loop", n), os.O_RDWR)
	if err == nil {
		// Direct I/O avoids caching each block twice. The kernel ignores the flag if the file system lacks it.
		err = unix.IoctlLoopConfigure(int(dev.Fd()), &unix.LoopConfig{
			Fd: uint32(image.Fd()), Size: blockSize,
			Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO},
		})
		if err == nil {
			return dev, nil
		}
		_ = dev.Close() // not configured
	}
	if errors.Is(err, unix.EBUSY) || errors.Is(err, unix.ENXIO) { // another process was faster
		err = ErrBusy
	}
	return nil, fmt.Errorf("attach %s to loop device %d: %w", image.Name(), n, err)
}

// openLoop opens a loop device. It creates the device file if /dev is not a devtmpfs, as in a container.
func openLoop(name string, flag int) (*os.File, error) {
	path := "/dev/" + name
	if !exists(path) {
		var major, minor uint32
		number, _ := os.ReadFile("/sys/block/" + name + "/dev") // opening the device reports the failure
		if _, err := fmt.Sscanf(string(number), "%d:%d", &major, &minor); err == nil {
			_ = unix.Mknod(path, unix.S_IFBLK|0o600, int(unix.Mkdev(major, minor)))
		}
	}
	return os.OpenFile(path, flag, 0)
}

// findLoop opens the loop device of an image, or returns nil.
func findLoop(image string) *os.File {
	info, err := os.Stat(image)
	if err != nil {
		return nil
	}
	st := info.Sys().(*syscall.Stat_t)
	attached, _ := filepath.Glob("/sys/block/loop*/loop/backing_file") // the pattern is valid
	for _, path := range attached {
		// The directory depends on the mount namespace, so only the file name can be compared.
		if backing, _ := os.ReadFile(path); filepath.Base(strings.TrimSpace(string(backing))) != info.Name() {
			continue
		}
		if dev := openLoopOf(filepath.Base(filepath.Dir(filepath.Dir(path))), uint64(st.Dev), st.Ino); dev != nil {
			return dev
		}
	}
	return nil
}

// awaitDetached waits until no loop device uses an image, which need not exist.
func awaitDetached(ctx context.Context, image string) error {
	f, err := os.Open(image)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close() // read-only
	return retryWhileBusy(ctx, func() error {
		if unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil {
			return fmt.Errorf("%s is still mounted in another mount namespace or open in a process: %w", image, ErrBusy)
		}
		return unix.Flock(int(f.Fd()), unix.LOCK_UN)
	})
}

// mountImage creates dir and mounts an image there.
func mountImage(ctx context.Context, image, dir, fsType string, flags uintptr, options string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	dev, err := attach(ctx, image)
	if err == nil {
		defer dev.Close() // the mount has its own reference
		err = unix.Mount(dev.Name(), dir, fsType, flags|unix.MS_NODEV, options)
	}
	if err != nil {
		_ = os.Remove(dir) // the next attempt reuses it
		return fmt.Errorf("mount %s: %w", image, err)
	}
	return nil
}

func (k *kernel) unmount(ctx context.Context, image, dir string) error {
	err := retryWhileBusy(ctx, func() error {
		for k.mounted(dir) {
			if err := unix.Unmount(dir, unix.UMOUNT_NOFOLLOW); errors.Is(err, unix.EBUSY) {
				return fmt.Errorf("unmount %s: %w", dir, ErrBusy)
			} else if err != nil {
				return fmt.Errorf("unmount %s: %w", dir, err)
			}
		}
		return nil
	})
	if err == nil {
		// Removing the mount point also detaches the copies that other mount namespaces have inherited.
		err = removeIfExists(dir)
	}
	if err != nil || image == "" {
		return err
	}
	return awaitDetached(ctx, image)
}

// mounted also recognizes a file system that has been shut down after an I/O error.
func (*kernel) mounted(dir string) bool {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, dir, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, 0, &st)
	return errors.Is(err, unix.EIO) || err == nil && st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}

// mountedLoop opens the loop device of an image that is mounted at dir, or returns nil. Unlike findLoop, it does not
// take longer with every volume.
func mountedLoop(image, dir string) *os.File {
	var file, mount unix.Stat_t
	if unix.Stat(image, &file) != nil || unix.Stat(dir, &mount) != nil {
		return nil
	}
	number := uint64(mount.Dev)
	link, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(number), unix.Minor(number)))
	if err != nil || !strings.HasPrefix(filepath.Base(link), "loop") {
		return nil
	}
	return openLoopOf(filepath.Base(link), uint64(file.Dev), file.Ino)
}

// openLoopOf opens a loop device if the file with a device and inode number backs it, or returns nil.
func openLoopOf(name string, device, inode uint64) *os.File {
	dev, err := openLoop(name, os.O_RDONLY)
	if err != nil {
		return nil
	}
	status, err := unix.IoctlLoopGetStatus64(int(dev.Fd()))
	if err == nil && status.Inode == inode && status.Device == device {
		return dev
	}
	_ = dev.Close() // read-only
	return nil
}

// refreshLoop makes the loop device of an image that is mounted at dir adopt the image's size, and returns the open
// device.
func refreshLoop(image, dir string) (*os.File, error) {
	dev := mountedLoop(image, dir)
	if dev == nil {
		dev = findLoop(image)
	}
	if dev == nil {
		return nil, fmt.Errorf("loop device of %s: %w", image, ErrNotFound)
	}
	if err := unix.IoctlSetInt(int(dev.Fd()), unix.LOOP_SET_CAPACITY, 0); err != nil {
		return nil, errors.Join(fmt.Errorf("resize %s: %w", dev.Name(), err), dev.Close())
	}
	return dev, nil
}
