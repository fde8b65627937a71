package seed

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	continuity "github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/mountsafe"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/internal/safefs"
)

const (
	stagingPrefix   = ".drover-copy-"
	discardedSuffix = ".old"
	committedName   = ".drover-copied"
	filledAttribute = "user.drover.filled" // keeps a volume empty after its files were deleted

	maxListed    = 1024
	lockInterval = 20 * time.Millisecond
)

// ErrRefused means that the storage denied a change, as a file server that maps root to another user does. The volume
// is usable: it is either empty, or has all files with another owner.
var ErrRefused = errors.New("the storage does not allow the node")

// Image calls a function with the path of an image's root file system.
type Image func(func(root string) error) error

// Mounted returns the Image of a root file system that is already mounted.
func Mounted(root string) Image {
	return func(read func(string) error) error { return read(root) }
}

// Volume is a directory that a container mounts.
type Volume struct {
	Root    string // on the node
	SubPath string // below Root; may be ""
	Target  string // in the container
	Group   *int   // may write to the copied files, see safefs.SetGroup
	NodeID  string
}

// Fill copies the image's directory into the volume if the volume is empty, and completes an interrupted copy.
func (v Volume) Fill(ctx context.Context, image Image) error {
	dir, err := v.open()
	if errors.Is(err, unix.ENOTDIR) || errors.Is(err, fs.ErrPermission) {
		return nil // a file is mounted, or the directory has been given to a user
	}
	if err != nil {
		return err
	}
	defer dir.Close()

	if needed, err := claim(ctx, dir); err != nil || !needed {
		return err
	}

	c := &copier{links: map[fileID]string{}}
	if empty, _ := isEmpty(dir); empty { // claim has reported any error
		err = image(func(root string) error { return v.copyFrom(ctx, c, root, dir) })
	}
	if err := errs.First(err, publish(ctx, dir)); err != nil {
		return err
	}
	if c.refused {
		return fmt.Errorf("%w to set the owners of the image's files", ErrRefused)
	}
	return nil
}

func (v Volume) open() (*os.File, error) {
	if filepath.Clean(v.SubPath) == "." {
		return os.OpenFile(v.Root, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	}

	parent, name, err := safefs.OpenParent(v.Root, v.SubPath)
	if err != nil {
		return nil, err
	}
	defer unix.Close(parent)
	return openDir(parent, name)
}

// claim reports whether dir needs work, and if so locks it against other copies on this node until it is closed. It
// does not wait for the lock of a directory with data, which a program may hold.
func claim(ctx context.Context, dir *os.File) (needed bool, err error) {
	for {
		empty, err := isEmpty(dir)
		if err != nil {
			return false, err
		}
		if !empty && !exists(dir, committedName) {
			_ = discardStaging(dir) // leftovers must not keep a task from its data
			return false, nil
		}

		if err := unix.Flock(fd(dir), unix.LOCK_EX|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
			return true, os.NewSyscallError("flock", err)
		}
		if err := pause.For(ctx, lockInterval); err != nil {
			return false, err
		}
	}
}

// isEmpty reports whether dir has no data, no committed copy, and has not been filled before. The sub-paths of other
// mounts do not count, because tasks start in any order.
func isEmpty(dir *os.File) (bool, error) {
	if _, err := unix.Fgetxattr(fd(dir), filledAttribute, nil); err == nil {
		return false, nil
	}

	names, err := list(dir)
	isData := func(name string) bool {
		return name != "lost+found" && !strings.HasPrefix(name, stagingPrefix) && !safefs.IsSubPath(fd(dir), name)
	}
	return err == nil && len(names) < maxListed && !slices.ContainsFunc(names, isData), err
}

// copyFrom sets the owner of dir and commits a copy of the image's files, unless data appears in dir first.
func (v Volume) copyFrom(ctx context.Context, c *copier, root string, dir *os.File) error {
	from, err := continuity.RootPath(root, v.Target) // resolves the image's symlinks within root
	if err != nil {
		return err
	}
	source, err := openDir(unix.AT_FDCWD, from)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	if err != nil {
		return err
	}
	defer source.Close()

	names, err := list(source)
	if err == nil {
		err = v.setOwner(c, source, dir, len(names) > 0)
	}
	if err != nil || len(names) == 0 {
		return err
	}

	name := fmt.Sprintf("%s%.8x", stagingPrefix, sha256.Sum256([]byte(v.NodeID)))
	defer func() { _ = discard(dir, name, dir) }() // otherwise the next call does

	err = v.stage(ctx, c, from, dir, name)
	if errors.Is(err, unix.ENOSPC) { // a node that has died may have left its copy
		_ = discardStaging(dir)
	}
	if empty, listErr := isEmpty(dir); !empty {
		return listErr // err may be the result of losing to another node
	}
	return err
}

// setOwner gives dir the owner and mode of source, unless a user has chosen them.
func (v Volume) setOwner(c *copier, source, dir *os.File, hasFiles bool) error {
	var want, has unix.Stat_t
	if err := errs.First(unix.Fstat(fd(source), &want), unix.Fstat(fd(dir), &has)); err != nil {
		return err
	}
	ownedByAgent := func(st *unix.Stat_t) bool { return int(st.Uid) == os.Geteuid() && int(st.Gid) == os.Getegid() }

	// The agent creates the sub-paths of a pool volume with the mode 0777. A crash may have set only the owner.
	defaultMode := has.Mode&0o7777 == 0o755 || has.Mode&0o7777 == 0o777 && v.SubPath != ""
	defaultOwner := ownedByAgent(&has) || has.Uid == want.Uid && has.Gid == want.Gid
	bareMountPoint := !hasFiles && ownedByAgent(&want) && want.Mode&0o7777 == 0o755
	if !defaultMode || !defaultOwner || bareMountPoint {
		return nil
	}

	if changed, err := c.chown(dir, &want); !changed {
		return err
	}
	return c.tolerate(unix.Fchmod(fd(dir), want.Mode&0o7777))
}

// stage copies a directory into the staging directory name, and commits the copy.
func (v Volume) stage(ctx context.Context, c *copier, from string, dir *os.File, name string) error {
	err := errs.First(discard(dir, name, dir), unix.Mkdirat(fd(dir), name, 0o700))
	if isRefusal(err) {
		return fmt.Errorf("%w to copy the image's files: %w", ErrRefused, err)
	}
	if err != nil {
		return err
	}
	if empty, err := isEmpty(dir); !empty {
		return err
	}

	if c.root, err = openDir(fd(dir), name); err != nil {
		return err
	}
	defer c.root.Close()

	if err := c.copyEntries(ctx, from, c.root, "."); err != nil {
		return err
	}
	if v.Group != nil {
		if err := safefs.SetGroup(ctx, pathOf(c.root), *v.Group); err != nil {
			return err
		}
	}
	if err := unix.Syncfs(fd(dir)); err != nil {
		return err
	}

	if empty, err := isEmpty(dir); !empty { // a running task has written to the volume
		return err
	}
	return unix.Renameat(fd(dir), name, fd(dir), committedName)
}

// publish moves the files of a committed copy into dir. Another node may do so at the same time.
func publish(ctx context.Context, dir *os.File) error {
	committed, err := openDir(fd(dir), committedName)
	if err != nil {
		return ignoreGone(err)
	}
	defer committed.Close()

	if err := discardStaging(dir); err != nil {
		return err
	}
	if err := moveAll(ctx, committed, dir); err != nil {
		return err
	}

	_ = unix.Fsetxattr(fd(dir), filledAttribute, []byte("1"), 0) // not all file systems have attributes
	return ignoreGone(unix.Unlinkat(fd(dir), committedName, unix.AT_REMOVEDIR))
}

func moveAll(ctx context.Context, from, to *os.File) error {
	for {
		names, err := list(from)
		if err := errs.First(ignoreGone(err), ctx.Err()); err != nil {
			return err
		}
		if len(names) == 0 {
			return nil
		}

		for _, name := range names {
			if err := ignoreGone(moveUnlessExists(ctx, from, to, name)); err != nil {
				return &fs.PathError{Op: "move", Path: name, Err: err}
			}
		}
	}
}

// moveUnlessExists moves an entry, or deletes it if the destination has one of that name.
func moveUnlessExists(ctx context.Context, from, to *os.File, name string) error {
	if safefs.IsSubPath(fd(to), name) {
		if err := fillSubPath(ctx, from, to, name); err != nil {
			return err
		}
	}

	err := unix.Renameat2(fd(from), name, fd(to), name, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) { // NFS has no flags, but the kernel has found the name unused
		err = unix.Renameat(fd(from), name, fd(to), name)
	}
	if errors.Is(err, fs.ErrExist) {
		return discard(from, name, to)
	}
	return err
}

// fillSubPath moves the files of a copied directory into an empty sub-path of that name, which a task may have mounted.
func fillSubPath(ctx context.Context, from, to *os.File, name string) error {
	source, err := openDir(fd(from), name)
	if err != nil {
		return nil // the image has a file there, or another node has moved the directory
	}
	defer source.Close()
	dir, err := openDir(fd(to), name)
	if err != nil {
		return err
	}
	defer dir.Close()

	// The directory is not empty after a crash, so the start is recorded.
	if _, err := unix.Fgetxattr(fd(source), filledAttribute, nil); err != nil {
		if empty, err := isEmpty(dir); !empty {
			return err
		}
		if err := (Volume{}).setOwner(&copier{}, source, dir, true); err != nil {
			return err
		}
		if err := unix.Fsetxattr(fd(source), filledAttribute, []byte("1"), 0); err != nil {
			return err
		}
	}
	return moveAll(ctx, source, dir)
}

func discardStaging(dir *os.File) error {
	names, err := list(dir)
	for _, name := range names {
		if strings.HasPrefix(name, stagingPrefix) {
			err = errors.Join(err, discard(dir, name, dir))
		}
	}
	return err
}

// discard deletes an entry of parent. It first moves the entry into dir under another name, so that no other node uses
// a partly deleted tree.
func discard(parent *os.File, name string, dir *os.File) error {
	old := name
	if !strings.HasPrefix(name, stagingPrefix) || !strings.HasSuffix(name, discardedSuffix) {
		old = fmt.Sprintf("%s%.8x%s", stagingPrefix, sha256.Sum256([]byte(name)), discardedSuffix)
	}

	// This can fail while another node writes to the tree. That node then deletes it.
	remove := func() { _ = mountsafe.DetachAndRemove(filepath.Join(pathOf(dir), old)) }
	remove()
	defer remove()
	return ignoreGone(unix.Renameat(fd(parent), name, fd(dir), old))
}

// list returns up to maxListed names in dir.
func list(dir *os.File) ([]string, error) {
	again, err := openDir(fd(dir), ".")
	if err != nil {
		return nil, err
	}
	defer again.Close()

	names, err := again.Readdirnames(maxListed)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return names, err
}

func exists(dir *os.File, name string) bool {
	return unix.Fstatat(fd(dir), name, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW) == nil
}

func ignoreGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESTALE) {
		return nil
	}
	return err
}
