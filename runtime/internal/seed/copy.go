package seed

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/containerd/continuity/sysx"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
)

type fileID struct{ device, inode uint64 }

// copier copies a tree with its owners, modes, times, hard links and extended attributes. It omits devices and sockets.
type copier struct {
	root    *os.File          // of the copy
	links   map[fileID]string // the first copy of each file with several names, relative to root
	refused bool              // an owner or a mode could not be set
}

// copyEntries copies the contents of a directory into to, whose path below root is rel.
func (c *copier) copyEntries(ctx context.Context, from string, to *os.File, rel string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}

	for _, e := range entries {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := c.copyEntry(ctx, filepath.Join(from, e.Name()), to, filepath.Join(rel, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) copyEntry(ctx context.Context, from string, parent *os.File, rel string) error {
	var st unix.Stat_t
	if err := unix.Lstat(from, &st); err != nil {
		return err
	}

	f, err := c.create(from, &st, parent, rel)
	if err != nil {
		return &fs.PathError{Op: "create", Path: rel, Err: err}
	}
	if f == nil {
		return nil
	}

	switch st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		err = c.copyEntries(ctx, from, f, rel)
	case unix.S_IFREG:
		err = copyContent(from, f)
	}
	if err == nil {
		err = c.copyMetadata(from, &st, f)
	}
	return errors.Join(err, f.Close())
}

// create creates and opens an entry like from. It returns nil if nothing remains to be copied.
func (c *copier) create(from string, st *unix.Stat_t, parent *os.File, rel string) (f *os.File, err error) {
	name, kind, flags := filepath.Base(rel), st.Mode&unix.S_IFMT, unix.O_PATH
	switch kind {
	case unix.S_IFREG:
		if c.link(st, parent, rel) {
			return nil, nil
		}
		flags = unix.O_WRONLY | unix.O_CREAT | unix.O_EXCL
	case unix.S_IFDIR:
		err = unix.Mkdirat(fd(parent), name, 0o700)
	case unix.S_IFIFO:
		err = unix.Mkfifoat(fd(parent), name, 0o600)
	case unix.S_IFLNK:
		var target string
		if target, err = os.Readlink(from); err == nil {
			err = unix.Symlinkat(target, fd(parent), name)
		}
	default:
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	if f, err = open(fd(parent), name, flags); err != nil {
		return nil, err
	}
	var made unix.Stat_t
	if err := unix.Fstat(fd(f), &made); err != nil || made.Mode&unix.S_IFMT != kind {
		return nil, errors.Join(errors.New("the file was replaced"), err, f.Close())
	}
	return f, nil
}

// link reports whether it has created rel as a hard link to an earlier copy. Not all file systems have hard links.
func (c *copier) link(st *unix.Stat_t, parent *os.File, rel string) bool {
	if st.Nlink < 2 {
		return false
	}
	id := fileID{st.Dev, st.Ino}
	first, copied := c.links[id]
	if !copied {
		c.links[id] = rel
		return false
	}

	dir, name, err := safefs.OpenParent(pathOf(c.root), first)
	if err != nil {
		return false
	}
	defer unix.Close(dir)
	return unix.Linkat(dir, name, fd(parent), filepath.Base(rel), 0) == nil
}

func copyContent(from string, to *os.File) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()

	_, err = io.Copy(to, source)
	return err
}

func (c *copier) copyMetadata(from string, st *unix.Stat_t, to *os.File) error {
	owned, err := c.chown(to, st)
	if err != nil || st.Mode&unix.S_IFMT == unix.S_IFLNK {
		return err
	}

	mode := st.Mode & 0o7777
	if !owned {
		mode &^= unix.S_ISUID | unix.S_ISGID
	}
	return errors.Join(c.tolerate(unix.Chmod(pathOf(to), mode)), copyAttributes(from, to),
		c.tolerate(unix.UtimesNano(pathOf(to), []unix.Timespec{st.Atim, st.Mtim})))
}

// copyAttributes copies the extended attributes that belong to the image, if the volume supports them.
func copyAttributes(from string, to *os.File) error {
	names, err := sysx.LListxattr(from)
	if err != nil && !isRefusal(err) {
		return err
	}

	for _, name := range names {
		if name != "security.capability" && !strings.HasPrefix(name, "user.") &&
			!strings.HasPrefix(name, "system.posix_acl_") {
			continue
		}
		value, err := sysx.LGetxattr(from, name)
		if err == nil {
			err = unix.Setxattr(pathOf(to), name, value, 0)
		}
		if err != nil && !isRefusal(err) {
			return err
		}
	}
	return nil
}

func (c *copier) chown(f *os.File, like *unix.Stat_t) (changed bool, err error) {
	err = unix.Fchownat(fd(f), "", int(like.Uid), int(like.Gid), unix.AT_EMPTY_PATH)
	return err == nil, c.tolerate(err)
}

// tolerate records a refusal, and returns any other error.
func (c *copier) tolerate(err error) error {
	if isRefusal(err) {
		c.refused = true
		return nil
	}
	return err
}

func isRefusal(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS) || errors.Is(err, errors.ErrUnsupported)
}

func open(parent int, name string, flags int) (*os.File, error) {
	opened, err := safefs.Openat(parent, name, flags|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(opened), name), nil
}

func openDir(parent int, name string) (*os.File, error) {
	return open(parent, name, unix.O_RDONLY|unix.O_DIRECTORY)
}

func fd(f *os.File) int { return int(f.Fd()) }

// pathOf returns a path of an open file that no task can redirect.
func pathOf(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(fd(f)) }
