package diskspace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// maxDepth limits the directories that one measurement has open.
const maxDepth = 1000

// ErrTooDeep means that a part of a tree was not measured.
var ErrTooDeep = errors.New("directories are nested 1000 levels deep")

// Measure returns the space that a file or a directory tree occupies, without the directory's entries in skip. Below
// path, it follows no symbolic link and enters no mount point. With an error, it returns all that it could measure.
func Measure(ctx context.Context, path string, skip ...string) (Size, error) {
	w := walker{skip: skip, linked: map[uint64]bool{}}
	if err := w.visit(ctx, unix.AT_FDCWD, path, 0); err != nil {
		return w.sum, fmt.Errorf("measure %s: %w", path, err)
	}
	return w.sum, nil
}

// walker uses descriptors, because a task can replace any directory and create paths of any length.
type walker struct {
	skip   []string
	device uint64
	linked map[uint64]bool // the inodes of hard-linked files that are already counted
	sum    Size
}

func (w *walker) visit(ctx context.Context, parent int, name string, depth int) error {
	var st unix.Stat_t
	// Opening first detects a mount point without a request to its file system, which may hang.
	fd, err := openEntry(parent, name, depth == 0)
	if errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		if err = unix.Fstatat(parent, name, &st, unix.AT_SYMLINK_NOFOLLOW); err == nil {
			w.countFile(&st)
			return nil
		}
	}
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EXDEV) {
		return nil
	}
	if err != nil {
		return err
	}
	dir := os.NewFile(uintptr(fd), "directory") // errors must not contain the names of a task's files
	defer dir.Close()

	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if depth > 0 && st.Dev != w.device {
		return nil
	}
	w.device = st.Dev
	w.sum.add(Size{st.Blocks * 512, 1})

	if depth == maxDepth {
		return ErrTooDeep
	}
	return w.visitEntries(ctx, dir, depth)
}

func (w *walker) visitEntries(ctx context.Context, dir *os.File, depth int) (first error) {
	for ctx.Err() == nil {
		names, err := dir.Readdirnames(256)
		if errors.Is(err, io.EOF) || errors.Is(err, unix.ENOENT) {
			return first
		}
		if err != nil {
			return err
		}

		for _, name := range names {
			if depth > 0 || !slices.Contains(w.skip, name) {
				first = cmp.Or(first, w.visit(ctx, int(dir.Fd()), name, depth+1))
			}
		}
	}
	return ctx.Err()
}

func (w *walker) countFile(st *unix.Stat_t) {
	if w.linked[st.Ino] {
		return
	}
	if st.Nlink > 1 {
		w.linked[st.Ino] = true
	}
	w.sum.add(Size{st.Blocks * 512, 1}) // not the file size, because logs are sparse
}

// openEntry opens a directory. From Linux 5.6 on, it fails with EXDEV for a mount point other than the root.
func openEntry(parent int, name string, isRoot bool) (int, error) {
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	if !isRoot {
		fd, err := unix.Openat2(parent, name, &unix.OpenHow{Flags: flags, Resolve: unix.RESOLVE_NO_XDEV})
		if !errors.Is(err, unix.ENOSYS) {
			return fd, err
		}
	}
	return unix.Openat(parent, name, flags, 0)
}
