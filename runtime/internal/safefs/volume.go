package safefs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	groupFileMode = 0o660
	groupDirMode  = 0o770 | unix.S_ISGID
	maxDepth      = 1000 // each level holds two descriptors
	maxShownPath  = 500  // each level also holds its path, for errors
)

// SetGroup makes a tree readable and writable by a group, which new files inherit. It skips symbolic links, special
// files and other file systems. It does nothing if root has these settings, and changes root last, so that the next
// call completes an interrupted one.
func SetGroup(ctx context.Context, root string, gid int) error {
	return setTreeGroup(ctx, root, gid, false)
}

// ResetGroup is like SetGroup, but also changes the files below a root that has the settings.
func ResetGroup(ctx context.Context, root string, gid int) error {
	return setTreeGroup(ctx, root, gid, true)
}

func setTreeGroup(ctx context.Context, root string, gid int, always bool) error {
	dir, err := os.Open(root)
	if err != nil {
		return err
	}
	defer dir.Close()

	var st unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &st); err != nil {
		return err
	}
	if !always && int(st.Gid) == gid && st.Mode&groupDirMode == groupDirMode {
		return nil
	}

	change := treeChange{
		skip: func(file *unix.Stat_t) bool { return file.Dev != st.Dev },
		do:   func(fd int, file *unix.Stat_t) error { return setGroup(fd, file, gid) },
	}
	if err := change.apply(ctx, int(dir.Fd()), ".", 0); err != nil {
		return err
	}
	return dir.Sync()
}

func setGroup(fd int, st *unix.Stat_t, gid int) error {
	var mode uint32
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		mode = st.Mode&0o777 | groupFileMode // without setuid and setgid, as after any chown
	case unix.S_IFDIR:
		mode = st.Mode&0o7777 | groupDirMode
	default:
		return nil
	}
	if int(st.Gid) == gid && st.Mode&0o7777 == mode {
		return nil
	}

	if err := unix.Fchownat(fd, "", -1, gid, unix.AT_EMPTY_PATH); err != nil {
		return err
	}
	return unix.Chmod("/proc/self/fd/"+strconv.Itoa(fd), mode) // fchmod rejects an O_PATH descriptor
}

// ReplaceOwner changes the owner and group of the files at or below rel that belong to the user from, if there are any.
func ReplaceOwner(dir, rel string, from, uid, gid int) error {
	change := treeChange{do: func(fd int, st *unix.Stat_t) error {
		if int(st.Uid) != from {
			return nil
		}
		return unix.Fchownat(fd, "", uid, gid, unix.AT_EMPTY_PATH)
	}}

	parent, _, err := OpenParent(dir, rel)
	if err == nil {
		defer unix.Close(parent)
		err = change.apply(context.Background(), parent, filepath.Clean(rel), 0)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// treeChange changes the files of a tree through O_PATH descriptors.
type treeChange struct {
	skip func(*unix.Stat_t) bool // may be nil
	do   func(fd int, st *unix.Stat_t) error
}

// apply changes the entry of parent whose path in the tree is rel, after everything below it.
func (c treeChange) apply(ctx context.Context, parent int, rel string, depth int) error {
	fd, err := Openat(parent, filepath.Base(rel), unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: rel, Err: err}
	}
	defer unix.Close(fd)

	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if c.skip != nil && c.skip(&st) {
		return nil
	}

	if st.Mode&unix.S_IFMT == unix.S_IFDIR {
		if err := c.applyBelow(ctx, fd, rel, depth+1); err != nil {
			return err
		}
	}
	if err := c.do(fd, &st); err != nil {
		return &fs.PathError{Op: "change", Path: rel, Err: err}
	}
	return nil
}

func (c treeChange) applyBelow(ctx context.Context, at int, rel string, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("%.80s has more than %d levels of directories", rel, maxDepth)
	}
	if len(rel) > maxShownPath {
		rel = rel[:maxShownPath] + "…"
	}

	fd, err := Openat(at, ".", unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: rel, Err: err}
	}
	dir := os.NewFile(uintptr(fd), rel)
	defer dir.Close()

	for ctx.Err() == nil {
		names, err := dir.Readdirnames(256)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		for _, name := range names {
			err := c.apply(ctx, fd, filepath.Join(rel, name), depth)
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // a running task may remove files
				return err
			}
		}
	}
	return context.Cause(ctx)
}

// MkdirLikeRoot creates the missing parts of rel as directories with the mode, owner and group of root. An existing
// last part may be of any type.
func MkdirLikeRoot(root, rel string) error { return mkdirBelow(root, rel, true) }

// MkdirWithRootMode is like MkdirLikeRoot, but copies only the mode, as the kubelet does.
func MkdirWithRootMode(root, rel string) error { return mkdirBelow(root, rel, false) }

func mkdirBelow(root, rel string, copyOwner bool) error {
	var like unix.Stat_t
	if err := unix.Stat(root, &like); err != nil || filepath.Clean(rel) == "." {
		return err
	}
	if !copyOwner {
		like.Uid, like.Gid = math.MaxUint32, math.MaxUint32 // chown leaves both unchanged
	}

	parts := strings.Split(filepath.Clean(rel), "/")
	for i := range parts {
		parent, base, err := OpenParent(root, strings.Join(parts[:i+1], "/"))
		if errors.Is(err, unix.ENOTDIR) {
			return fmt.Errorf("%s is a file or a symbolic link, which is not followed", filepath.Join(parts[:i]...))
		}
		if err != nil {
			return err
		}

		if err = unix.Fstatat(parent, base, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW); errors.Is(err, unix.ENOENT) {
			err = mkdirLike(parent, base, &like)
		}
		unix.Close(parent)
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

const newDirPrefix, subPathAttribute = ".drover-dir-", "user.drover.subpath"

// IsSubPath reports whether MkdirLikeRoot has created an entry of a directory, or is creating it.
func IsSubPath(parent int, name string) bool {
	if strings.HasPrefix(name, newDirPrefix) {
		return true
	}

	fd, err := Openat(parent, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	_, err = unix.Fgetxattr(fd, subPathAttribute, nil)
	return err == nil
}

// mkdirLike prepares the directory under another name, so that a crash cannot leave it with the wrong permissions.
func mkdirLike(parent int, name string, like *unix.Stat_t) error {
	tmp := fmt.Sprintf("%s%x", newDirPrefix, rand.Uint64())
	if err := unix.Mkdirat(parent, tmp, 0o700); err != nil {
		return err
	}
	defer func() { _ = unix.Unlinkat(parent, tmp, unix.AT_REMOVEDIR) }() // it is gone after the rename

	fd, err := Openat(parent, tmp, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)

	_ = unix.Fsetxattr(fd, subPathAttribute, []byte("1"), 0) // not all file systems have attributes

	// A file server may map root to a user who cannot change owners.
	if err := unix.Fchown(fd, int(like.Uid), int(like.Gid)); err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err := unix.Fchmod(fd, like.Mode&0o7777); err != nil {
		return err
	}

	err = unix.Renameat2(parent, tmp, parent, name, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) { // NFS has no flags
		err = unix.Renameat(parent, tmp, parent, name)
	}
	return err
}
