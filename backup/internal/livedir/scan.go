package livedir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
)

const (
	top = "."
	// settleTime exceeds the coarsest resolution of a file's times, which is a second on ext4 with small inodes.
	settleTime = 1100 * time.Millisecond
	scanBatch  = 1024 // entries
)

// stamp identifies a version of a file.
type stamp struct {
	device, inode uint64
	mode          uint32
	size          int64
	modified      int64 // Unix nanoseconds
	changed       int64 // unlike modified, programs cannot set it
}

func stampOf(st *unix.Stat_t) stamp {
	s := stamp{device: st.Dev, inode: st.Ino, mode: st.Mode}
	if kind := s.kind(); kind == unix.S_IFREG || kind == unix.S_IFDIR || kind == unix.S_IFLNK {
		// The times of a named pipe change with its traffic, which is no data.
		s.size, s.modified, s.changed = st.Size, st.Mtim.Nano(), st.Ctim.Nano()
	}
	return s
}

func (s stamp) kind() uint32 { return s.mode & unix.S_IFMT }

// visitor receives the path of an entry, relative to the top directory.
type visitor func(name string, st *unix.Stat_t) error

// scan visits a directory and all entries below it, except for sockets and mounted directories.
func scan(ctx context.Context, dir string, visit visitor) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return scanDirectory(ctx, f, top, visit)
}

// scanDirectory closes dir.
func scanDirectory(ctx context.Context, dir *os.File, name string, visit visitor) error {
	defer dir.Close() // read-only

	var st unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &st); err != nil {
		return err
	}
	if err := visit(name, &st); err != nil {
		return err
	}

	for ctx.Err() == nil {
		entries, err := dir.Readdirnames(scanBatch)
		if errors.Is(err, io.EOF) || replaced(err) {
			return nil
		}
		if err != nil {
			return err
		}

		for _, entry := range entries {
			if err := scanEntry(ctx, dir, path.Join(name, entry), visit); err != nil {
				return err
			}
		}
	}
	return context.Cause(ctx)
}

func scanEntry(ctx context.Context, parent *os.File, name string, visit visitor) error {
	if len(name) >= unix.PathMax {
		return unix.ENAMETOOLONG
	}

	var st unix.Stat_t
	switch err := unix.Fstatat(int(parent.Fd()), path.Base(name), &st, unix.AT_SYMLINK_NOFOLLOW); {
	case replaced(err):
		return nil
	case err != nil:
		return err
	case st.Mode&unix.S_IFMT == unix.S_IFSOCK:
		return nil
	case st.Mode&unix.S_IFMT != unix.S_IFDIR:
		return visit(name, &st)
	}

	dir, err := openBelow(parent, path.Base(name), unix.O_DIRECTORY, unix.RESOLVE_NO_XDEV)
	if replaced(err) || errors.Is(err, unix.EXDEV) {
		return nil
	}
	if err != nil {
		return err
	}
	return scanDirectory(ctx, dir, name, visit)
}

// openBelow opens a file without following a link. Its errors lack the name, which their readers may not be allowed to
// see.
func openBelow(dir *os.File, name string, flags, resolve uint64) (*os.File, error) {
	fd, err := unix.Openat2(int(dir.Fd()), name, &unix.OpenHow{
		Flags:   flags | unix.O_NOFOLLOW | unix.O_CLOEXEC,
		Resolve: resolve | unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS,
	})
	if errors.Is(err, unix.ENOSYS) && name == path.Base(name) { // a scan also works before Linux 5.6
		fd, err = unix.Openat(int(dir.Fd()), name, int(flags)|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "a file"), nil
}

// replaced reports whether an error means that a task has removed or replaced an entry. That changes its directory.
func replaced(err error) bool {
	errno, _ := errors.AsType[unix.Errno](err)
	return slices.Contains([]unix.Errno{unix.ENOENT, unix.ENOTDIR, unix.ELOOP}, errno)
}

// baseline is like scan, but also ensures that every write after its return changes a stamp, unless HidesWrites.
func baseline(ctx context.Context, dir string, visit visitor) error {
	var newest int64
	err := scan(ctx, dir, func(name string, st *unix.Stat_t) error {
		newest = max(newest, stampOf(st).changed)
		return visit(name, st)
	})
	if err != nil {
		return err
	}

	age := max(0, time.Since(time.Unix(0, newest))) // the clock may have been set back
	if err := pause.For(ctx, max(0, settleTime-age)); err != nil {
		return err
	}

	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("flush the file system: %w", err)
	}
	return nil
}

// HidesWrites reports whether a write through a memory mapping can leave the times of a file in dir unchanged even
// after a flush, because the file system never writes pages back.
func HidesWrites(dir string) bool {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	return err != nil || uint32(st.Type) == unix.TMPFS_MAGIC || uint32(st.Type) == unix.RAMFS_MAGIC
}
