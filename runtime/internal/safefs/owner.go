package safefs

import (
	"context"
	"errors"
	"io/fs"
	"strconv"

	"golang.org/x/sys/unix"
)

// MkdirWithGroup atomically creates a directory of root and a group below dir, unless the name exists.
func MkdirWithGroup(dir, rel string, gid int, mode uint32) error {
	parent, base, err := OpenParent(dir, rel)
	if err != nil {
		return err
	}
	defer unix.Close(parent)

	if err = unix.Fstatat(parent, base, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW); errors.Is(err, unix.ENOENT) {
		err = mkdirLike(parent, base, &unix.Stat_t{Gid: uint32(gid), Mode: mode})
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// SetOwnerAndMode changes the regular files and directories at or below rel. mode returns the permissions for an entry,
// given its type and mode.
func SetOwnerAndMode(dir, rel string, uid, gid int, mode func(old uint32, isRoot bool) uint32) error {
	parent, base, err := OpenParent(dir, rel)
	if err != nil {
		return err
	}
	defer unix.Close(parent)

	var root unix.Stat_t
	if err := unix.Fstatat(parent, base, &root, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}

	change := treeChange{
		skip: func(st *unix.Stat_t) bool {
			kind := st.Mode & unix.S_IFMT
			return kind != unix.S_IFREG && kind != unix.S_IFDIR
		},
		do: func(fd int, st *unix.Stat_t) error {
			if err := unix.Fchownat(fd, "", uid, gid, unix.AT_EMPTY_PATH); err != nil {
				return err
			}
			return unix.Chmod("/proc/self/fd/"+strconv.Itoa(fd), mode(st.Mode, st.Ino == root.Ino))
		},
	}
	return change.apply(context.Background(), parent, rel, 0)
}
