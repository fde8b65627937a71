package mountsafe

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// ErrMounted is the error for a tree that contains a mount point.
var ErrMounted = errors.New("a file system is mounted there; unmount it first")

// RemoveAll is like os.RemoveAll, but fails with ErrMounted, before it deletes anything, if path is or contains a mount
// point. A mount that appears later is not entered either. A directory that is only bound onto itself is unmounted and
// removed.
func RemoveAll(path string) error {
	if path == "" {
		return nil
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(path)) // mounts are listed by their real paths
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	name := filepath.Base(path)
	if err := checkMounts(filepath.Join(dir, name)); err != nil {
		return err
	}
	parent, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer parent.Close()
	return new(remover).remove(parent, name, 0)
}

// checkMounts returns an error if path contains a mount other than a directory that is bound onto itself. If there are
// only such mounts, it unmounts them.
func checkMounts(path string) error {
	all, err := mountinfo.GetMounts(nil)
	if err != nil {
		return fmt.Errorf("list the mounts in %s: %w", path, err)
	}
	inside := slices.DeleteFunc(slices.Clone(all), func(m *mountinfo.Info) bool {
		rel, err := filepath.Rel(path, m.Mountpoint)
		return err != nil || !filepath.IsLocal(rel)
	})
	for _, m := range inside {
		if !IsSelfBind(m, all) {
			return &fs.PathError{Op: "remove", Path: m.Mountpoint, Err: ErrMounted}
		}
	}
	for _, m := range slices.Backward(inside) {
		if err := unix.Unmount(m.Mountpoint, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
			return &fs.PathError{Op: "unmount", Path: m.Mountpoint, Err: err}
		}
	}
	return nil
}

// IsSelfBind reports whether a mount in a mount table shows the same directory that it covers. Such a mount exists only
// to give the directory its own propagation mode.
func IsSelfBind(m *mountinfo.Info, table []*mountinfo.Info) bool {
	i := slices.IndexFunc(table, func(parent *mountinfo.Info) bool { return parent.ID == m.Parent && parent != m })
	if i < 0 {
		return false
	}
	parent := table[i]
	rel, err := filepath.Rel(parent.Mountpoint, m.Mountpoint)
	return err == nil && parent.Major == m.Major && parent.Minor == m.Minor && m.Root == filepath.Join(parent.Root, rel)
}

// A task decides how deep and wide its directories are. These limits bound the descriptors and memory of a removal.
const (
	maxDepth  = 32   // deeper directories are moved to the top of the tree, and removed from there
	batchSize = 4096 // names that are read at once
)

// remover removes one tree.
type remover struct {
	detach bool // unmount file systems instead of failing

	top   *os.File
	moved bool // top has new entries
}

// remove removes an entry of a directory, with its contents.
func (r *remover) remove(parent *os.File, name string, depth int) error {
	for {
		err := r.removeUnmounted(parent, name, depth)
		at, _ := errors.AsType[*fs.PathError](err)
		mounted := errors.Is(err, ErrMounted) || errors.Is(err, unix.EBUSY) // EBUSY is for a file that is a mount point
		if !r.detach || !mounted || at.Path != filepath.Join(parent.Name(), name) {
			return err
		}

		entry := fmt.Sprintf("/proc/self/fd/%d/%s", parent.Fd(), name) // a task could redirect the path
		if err := unix.Unmount(entry, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
			return &fs.PathError{Op: "unmount", Path: at.Path, Err: err}
		}
	}
}

// removeUnmounted is like remove, but fails if the entry is a mount point. Its errors are of type *fs.PathError.
func (r *remover) removeUnmounted(parent *os.File, name string, depth int) error {
	at, path := int(parent.Fd()), filepath.Join(parent.Name(), name)
	unlinkErr := unix.Unlinkat(at, name, 0)
	if unlinkErr == nil || errors.Is(unlinkErr, unix.ENOENT) {
		return nil
	}
	fd, err := openDir(at, name)
	switch {
	case errors.Is(err, unix.ENOENT):
		return nil
	case errors.Is(err, unix.EXDEV):
		return &fs.PathError{Op: "remove", Path: path, Err: ErrMounted}
	case errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP):
		return &fs.PathError{Op: "remove", Path: path, Err: unlinkErr}
	case err == nil && depth > maxDepth:
		unix.Close(fd)
		if err := unix.Renameat(at, name, int(r.top.Fd()), rand.Text()); err != nil {
			return &fs.PathError{Op: "move", Path: path, Err: err}
		}
		r.moved = true
		return nil
	case err == nil:
		if err := r.removeContents(os.NewFile(uintptr(fd), path), depth); err != nil {
			return err
		}
	}
	// A directory that cannot be opened can still be removed if it is empty.
	if err := unix.Unlinkat(at, name, unix.AT_REMOVEDIR); err != nil && !errors.Is(err, unix.ENOENT) {
		return &fs.PathError{Op: "remove", Path: path, Err: err}
	}
	return nil
}

// removeContents empties and closes a directory. It returns the first error, after removing the rest of that batch.
func (r *remover) removeContents(dir *os.File, depth int) error {
	defer dir.Close()
	if depth == 0 {
		r.top = dir
	}

	for {
		names, first := dir.Readdirnames(batchSize)
		if errors.Is(first, io.EOF) {
			return nil
		}
		for _, name := range names {
			first = cmp.Or(first, r.remove(dir, name, depth+1))
		}

		more := len(names) == batchSize
		if depth == 0 && r.moved {
			more, r.moved = true, false
		}
		if first != nil || !more {
			return first
		}
		if _, err := dir.Seek(0, io.SeekStart); err != nil {
			return err
		}
	}
}

// openDir opens a subdirectory. It fails with EXDEV for a mount point.
func openDir(at int, name string) (int, error) {
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	for {
		fd, err := unix.Openat2(at, name, &unix.OpenHow{Flags: flags, Resolve: unix.RESOLVE_NO_XDEV})
		if errors.Is(err, unix.ENOSYS) { // before Linux 5.6, the check of the mount table is the only protection
			fd, err = unix.Openat(at, name, flags, 0)
		}
		if !errors.Is(err, unix.EINTR) {
			return fd, err
		}
	}
}
