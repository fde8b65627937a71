package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/volumes/trash"
)

const (
	// minImageSize is the smallest pool image. mkfs.xfs refuses less than 300 MB.
	minImageSize = 512 << 20
	// initialImageSize also determines the size of the allocation groups, of which a grown pool should not have many
	// thousands.
	initialImageSize = 1 << 30
	growthStep       = 256 << 20

	ioctlXFSGrow      = 0x4010586e // XFS_IOC_FSGROWFSDATA
	ioctlXFSFreeSpare = 0x8080583a // XFS_IOC_FREE_EOFBLOCKS
	flagNoCOW         = 0x00800000 // FS_NOCOW_FL
)

// kernel implements system with XFS, loop devices and ext4. Pool.mu guards its fields.
type kernel struct {
	dir  string
	size int64             // see Config.Size
	bins func() trash.Bins // may be nil

	root    string // directory of the volumes, once the pool is open
	grownTo int64  // size of the image when its file system was last extended

	overwritten int64 // space in a native pool that permanent snapshots no longer share with their volumes
}

func (k *kernel) image() string      { return filepath.Join(k.dir, "pool.img") }
func (k *kernel) mountPoint() string { return filepath.Join(k.dir, imageMountPoint) }

// nearest returns the pool's directory or, until that exists, its parent.
func (k *kernel) nearest() string {
	if exists(k.dir) {
		return k.dir
	}
	return filepath.Dir(k.dir)
}

// native reports whether the volumes are stored directly in the file system of the pool's directory.
func (k *kernel) native() bool {
	return !exists(k.image()) && (exists(filepath.Join(k.dir, "volumes")) || supportsReflinks(k.nearest()))
}

func (k *kernel) open(ctx context.Context, create bool) (string, error) {
	root := filepath.Join(k.dir, "volumes")
	if !create && !exists(k.image()) && !exists(root) {
		return "", ErrNotFound
	}
	if err := k.probe(); err != nil {
		return "", err
	}
	if err := os.Mkdir(k.dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	if !k.native() {
		if err := k.openImage(ctx); err != nil {
			return "", err
		}
		root = filepath.Join(k.mountPoint(), "volumes")
	}
	if err := os.MkdirAll(root, 0o700); err != nil {
		return "", err
	}
	k.root = root
	return root, errors.Join(atomicfile.SyncDir(filepath.Dir(root)), atomicfile.SyncDir(filepath.Dir(k.dir)))
}

func (k *kernel) openImage(ctx context.Context) error {
	if !exists(k.image()) {
		if err := k.createImage(ctx); err != nil {
			return fmt.Errorf("create the storage pool %s: %w", k.image(), err)
		}
	}
	if k.mounted(k.mountPoint()) {
		_, err := os.Stat(k.mountPoint()) // fails after an I/O error
		return err
	}
	if err := replayGrowth(ctx, k.image()); err != nil {
		return err
	}
	return mountImage(ctx, k.image(), k.mountPoint(), "xfs", unix.MS_NOATIME|unix.MS_NOEXEC|unix.MS_NOSUID, "")
}

func (k *kernel) createImage(ctx context.Context) error {
	temp := k.image() + ".tmp"
	if err := removeIfExists(temp); err != nil {
		return err
	}
	limit, err := k.limit()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer tempImage{f}.discard()
	// On Btrfs, allocated space is only guaranteed without copy-on-write. Other file systems reject the flag.
	if flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS); err == nil {
		_ = unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(flags|flagNoCOW))
	}
	size := min(initialImageSize, limit)
	_ = k.trashOnDisk().MakeRoom(k.dir, size) // the allocation reports a lack of space
	if err := f.Truncate(size); err != nil {
		return err
	}
	// XFS needs two allocation groups, but the last one may be short. It must hold the log of 64 MiB.
	err = runTool(ctx, "mkfs.xfs", "-q", "-f", "-K", "-m", "reflink=1", "-s", "size=4096", "-d",
		fmt.Sprint("agsize=", size-size/4), temp)
	if err == nil {
		err = allocate(f, size)
	}
	if err == nil {
		err = os.Rename(temp, k.image())
	}
	if err != nil {
		return err
	}
	return atomicfile.SyncDir(k.dir)
}

// allocate extends a file to size and allocates all its blocks. On failure the file keeps its length.
func allocate(f *os.File, size int64) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size); err != nil {
		_ = f.Truncate(info.Size()) // frees what was allocated beyond the end
		return fmt.Errorf("allocate %s on the disk: %w", formatSize(size), err)
	}
	if err := f.Truncate(size); err != nil {
		return err
	}
	return f.Sync()
}

func (k *kernel) close(ctx context.Context, discard bool) error {
	k.root, k.grownTo = "", 0
	if err := k.unmount(ctx, k.image(), k.mountPoint()); err != nil || !discard {
		return err
	}
	return errors.Join(removeIfExists(k.image()), removeIfExists(filepath.Join(k.dir, "volumes")))
}

func diskSpace(dir string) (size, free int64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return int64(st.Blocks) * st.Bsize, int64(st.Bavail) * st.Bsize, nil
}

// limit counts the pool's own space as available. The result is rounded, so that it does not change with every write.
func (k *kernel) limit() (int64, error) {
	size, free, err := diskSpace(k.nearest())
	if err != nil {
		return 0, err
	}
	free += k.trashOnDisk().Bytes()
	var current, limit int64
	if k.native() {
		limit = min(size, free+k.allocated()+k.overwritten)
	} else {
		var allocated int64
		if info, err := os.Stat(k.image()); err == nil {
			current, allocated = sizes(info)
		}
		limit = free + allocated
		if k.size == 0 {
			limit -= max(limit/5, 2<<30) // for images, logs and the rest of the machine
		}
	}
	if k.size > 0 && k.size <= limit {
		return max(current, k.size/blockSize*blockSize), nil
	}
	unit := int64(growthStep)
	for unit*64 < limit {
		unit *= 2
	}
	return max(current, limit/unit*unit), nil
}

// allocated returns the disk space of a native pool's volumes, without the blocks that only older snapshots hold.
func (k *kernel) allocated() (sum int64) {
	root := filepath.Join(k.dir, "volumes")
	ids, _ := listNames(root) // unreadable volumes count as empty
	for _, id := range ids {
		if info, err := os.Stat(filepath.Join(root, id, liveFile)); err == nil {
			_, n := sizes(info)
			sum += n
		} else if all, _ := listSnapshots(filepath.Join(root, id)); len(all) > 0 {
			sum += all[len(all)-1].Used
		}
	}
	return sum
}

func (k *kernel) usage() (size, free int64, err error) {
	if size, free, err = diskSpace(k.root); err != nil || !k.native() {
		return size, free, err
	}
	size, err = k.limit() // the file system is shared with other files
	return size, min(size, free), err
}

func (k *kernel) reserve(n int64) error {
	if k.native() {
		return nil
	}
	info, err := os.Stat(k.image())
	if err != nil {
		return err
	}
	current, allocated := sizes(info)
	_, free, err := diskSpace(k.root)
	if err != nil {
		return err
	}
	limit, err := k.limit()
	if err != nil {
		return err
	}
	need := current - free + n
	target := max(current, min(limit, roundUp(need+max(need/6, min(3<<30, need/2)), growthStep)))
	// fstrim punches holes into the image, which are filled again here.
	if target > current || allocated < current {
		_ = k.trashOnDisk().MakeRoom(k.dir, target-allocated) // the allocation reports a lack of space
		if err := k.allocateImage(target); err != nil {
			return fmt.Errorf("%w: cannot extend %s: %w; free space on its file system", ErrNoSpace, k.image(), err)
		}
	}
	if k.grownTo != target {
		if err := k.growFileSystem(target); err != nil {
			return fmt.Errorf("extend the file system in %s: %w", k.image(), err)
		}
		k.grownTo = target
	}
	return nil
}

func (k *kernel) allocateImage(size int64) error {
	f, err := os.OpenFile(k.image(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close() // allocate syncs
	return allocate(f, size)
}

func (k *kernel) growFileSystem(size int64) error {
	dev, err := refreshLoop(k.image(), k.mountPoint())
	if err != nil {
		return err
	}
	defer dev.Close() // read-only
	root, err := os.Open(k.mountPoint())
	if err != nil {
		return err
	}
	defer root.Close() // read-only
	arg := struct {
		blocks          uint64
		maxInodePercent uint32
	}{uint64(size / blockSize), 25}
	return ioctl(root, ioctlXFSGrow, unsafe.Pointer(&arg))
}

func (k *kernel) settle() {
	root, err := os.Open(k.root)
	if err != nil {
		return // usage reports the error
	}
	defer root.Close()                                       // read-only
	arg := [32]uint32{1, 1}                                  // version 1, synchronous
	_ = ioctl(root, ioctlXFSFreeSpare, unsafe.Pointer(&arg)) // the kernel also does this in the background
}
