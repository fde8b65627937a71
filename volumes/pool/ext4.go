package pool

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/subprocess"
)

// ext4Features is independent of the machine's defaults, so that every supported kernel can mount every image.
const ext4Features = "none,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,64bit,flex_bg,sparse_super," +
	"large_file,huge_file,dir_nlink,extra_isize,metadata_csum"

const (
	ioctlExt4Resize = 0x40086610 // EXT4_IOC_RESIZE_FS
	ext4GroupSize   = 128 << 20
	// ext4MinGroup is the size below which ext4 may leave a last block group unused.
	ext4MinGroup = 10 << 20
	// bytesPerInode also applies to the space that growth adds.
	bytesPerInode  = 8192
	growingJournal = 64 << 20
)

// findTool returns the path of a program from e2fsprogs or xfsprogs, whose directory may be missing from PATH.
func findTool(name string) (string, error) {
	for _, candidate := range []string{name, "/usr/sbin/" + name, "/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	pkg := "e2fsprogs"
	if name == "mkfs.xfs" {
		pkg = "xfsprogs"
	}
	return "", fmt.Errorf("%s is not installed; install the package %s", name, pkg)
}

func runTool(ctx context.Context, name string, args ...string) error {
	path, err := findTool(name)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a signal for the agent's terminal must not interrupt it
	result, err := subprocess.Run(cmd, subprocess.Options{MaxStderr: 1024})
	if err != nil {
		message, _, _ := bytes.Cut(result.Stderr, []byte("Usage:"))
		return fmt.Errorf("%s: %w: %s", name, err, bytes.Join(bytes.Fields(message), []byte(" ")))
	}
	return nil
}

func (*kernel) format(ctx context.Context, image string, grows bool) error {
	// The image is sparse, so the journal is already zeroed. Initializing the inode tables now writes nothing, and
	// keeps the kernel from doing it in the background.
	args := []string{"-q", "-F", "-b", "4096", "-I", "256", "-i", fmt.Sprint(bytesPerInode), "-m", "0",
		"-O", ext4Features, "-E", "lazy_itable_init=0,lazy_journal_init=1"}

	// The journal keeps its size when the file system grows. It may take a quarter of the first size.
	if info, err := os.Stat(image); err == nil && grows {
		args = append(args, "-J", fmt.Sprint("size=", max(4, min(growingJournal, info.Size()/4)>>20)))
	}
	return runTool(ctx, "mkfs.ext4", append(args, image)...)
}

func (k *kernel) mount(ctx context.Context, image, dir string, readOnly bool) error {
	if k.mounted(dir) {
		return nil
	}
	var flags uintptr
	if readOnly {
		flags = unix.MS_RDONLY
	}
	return mountImage(ctx, image, dir, "ext4", flags, "discard,errors=remount-ro")
}

func (*kernel) flush(_, dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	return unix.Syncfs(int(f.Fd()))
}

func (*kernel) growMounted(image, dir string) error {
	info, err := os.Stat(image)
	if err != nil {
		return err
	}
	dev, err := refreshLoop(image, dir)
	if err != nil {
		return err
	}
	defer dev.Close() // read-only
	size, err := ext4Size(dev)
	if missing := info.Size() - size; err != nil || missing <= 0 || size%ext4GroupSize == 0 && missing < ext4MinGroup {
		return err
	}
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close() // read-only
	blocks := uint64(info.Size() / blockSize)
	err = ioctl(root, ioctlExt4Resize, unsafe.Pointer(&blocks))
	if errors.Is(err, unix.EPERM) && !hasCapability(unix.CAP_SYS_RESOURCE) {
		return ErrNeedsRemount
	} else if err != nil {
		return fmt.Errorf("resize the file system at %s: %w", dir, err)
	}
	return nil
}

func (*kernel) growImage(ctx context.Context, image string) error {
	return runTool(ctx, "resize2fs", "-f", image) // without -f it demands e2fsck, which would create lost+found
}

func (*kernel) shrinkImage(ctx context.Context, image string, size int64) error {
	if err := runTool(ctx, "resize2fs", "-f", image, fmt.Sprint(size>>10, "K")); err != nil {
		return err
	}
	if err := os.Truncate(image, size); err != nil {
		return err
	}
	return checkImage(ctx, image) // shrinking moves blocks and inodes
}

func (*kernel) growsOnline() bool { return hasCapability(unix.CAP_SYS_RESOURCE) }

func (*kernel) space(dir string) (Space, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return Space{}, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return Space{
		Size: int64(st.Blocks) * st.Bsize, Free: int64(st.Bavail) * st.Bsize,
		Inodes: int64(st.Files), FreeInodes: int64(st.Ffree),
	}, nil
}

// ext4Size reads the size of a file system from its superblock.
func ext4Size(dev *os.File) (int64, error) {
	const offset, blocksLow, blocksHigh = 1024, 0x4, 0x150
	super := make([]byte, 1024)
	if _, err := dev.ReadAt(super, offset); err != nil {
		return 0, err
	}
	le := binary.LittleEndian
	return (int64(le.Uint32(super[blocksHigh:]))<<32 | int64(le.Uint32(super[blocksLow:]))) * blockSize, nil
}
