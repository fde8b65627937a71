package livedir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
)

const (
	// copyChunk is the number of bytes between two checks of the context and of the free space.
	copyChunk = 8 << 20
	// maxXattr is the kernel's limit for a value and for a list of names, in bytes.
	maxXattr = 64 << 10
	// selinux is not copied, because labels are specific to a node.
	selinux = "security.selinux"
)

// copier performs one update of a Mirror.
type copier struct {
	*Mirror
	root     *os.File         // of the original
	links    map[stamp]string // a name of each file that the copy has
	progress func(bytes int64)
	buf      [maxXattr]byte
}

// copyEntry creates an entry in the copy. It skips one that is no longer the file that the plan lists.
func (c *copier) copyEntry(ctx context.Context, name string, want stamp) error {
	if ctx.Err() != nil || !c.copied.hasDirectoryOf(name) {
		return context.Cause(ctx)
	}

	// O_PATH has no effect on a device or a named pipe.
	f, err := openBelow(c.root, name, unix.O_PATH, 0)
	if replaced(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close() // read-only

	var meta metadata
	if err := meta.read(f, c.buf[:]); err != nil {
		return err
	}
	if now := stampOf(&meta.stat); now.inode != want.inode || now.kind() != want.kind() {
		return nil
	}

	if err := c.create(ctx, name, want, f, meta); err != nil {
		return err
	}
	c.copied[name], c.links[want] = want, name
	return nil
}

func (c *copier) create(ctx context.Context, name string, s stamp, from *os.File, meta metadata) (err error) {
	to := filepath.Join(c.to, name)
	switch first, linked := c.links[s]; {
	case s.kind() == unix.S_IFDIR:
		if _, exists := c.directories[name]; !exists {
			err = unix.Mkdir(to, 0o700)
		}
		c.directories[name] = meta
		return err
	case linked:
		return unix.Linkat(unix.AT_FDCWD, filepath.Join(c.to, first), unix.AT_FDCWD, to, 0)
	case s.kind() == unix.S_IFREG:
		err = c.copyFile(ctx, from, to, s.size)
	case s.kind() == unix.S_IFLNK:
		var n int
		if n, err = unix.Readlinkat(int(from.Fd()), "", c.buf[:]); err == nil {
			err = unix.Symlink(string(c.buf[:n]), to)
		}
	default:
		err = unix.Mknod(to, s.kind(), int(meta.stat.Rdev))
	}

	if err != nil {
		return err
	}
	return meta.apply(to)
}

// copyFile copies the first size bytes of a regular file, and keeps its holes.
func (c *copier) copyFile(ctx context.Context, handle *os.File, name string, size int64) (err error) {
	// O_NONBLOCK avoids the wait for a task that has a lease on the file.
	from, err := os.OpenFile(pathOf(handle), os.O_RDONLY|unix.O_NOATIME|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer from.Close() // read-only

	to, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errs.First(err, to.Close()) }()

	for offset := int64(0); offset < size; {
		start, err := from.Seek(offset, unix.SEEK_DATA)
		end, holeErr := from.Seek(start, unix.SEEK_HOLE)
		if errors.Is(err, unix.ENXIO) || errors.Is(holeErr, unix.ENXIO) { // the rest is a hole, or has been cut off
			break
		}

		offset = min(max(end, start+1), size)
		if err := errs.First(err, holeErr); err != nil {
			return err
		}
		if err := c.copyRange(ctx, from, to, start, offset); err != nil {
			return err
		}
	}
	return to.Truncate(size)
}

// copyRange stops early at the end of a file that has shrunk. The next update copies that again.
func (c *copier) copyRange(ctx context.Context, from, to *os.File, start, end int64) error {
	_, fromErr := from.Seek(start, io.SeekStart)
	_, toErr := to.Seek(start, io.SeekStart)
	if err := errs.First(fromErr, toErr); err != nil {
		return err
	}

	for ; start < end && ctx.Err() == nil; start += copyChunk {
		// Tasks may have filled holes or the disk since the plan was made.
		if space, err := c.stat(c.to); err != nil || space.Free.Bytes < min(1<<30, space.Total.Bytes/50) {
			return errs.First(err, ErrNoSpace)
		}

		n, err := io.CopyN(to, from, min(copyChunk, end-start))
		c.progress(n)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// pathOf returns a path that names an open file, even if that is a symbolic link.
func pathOf(f *os.File) string { return fmt.Sprint("/proc/self/fd/", f.Fd()) }

// metadata is what a file has apart from its contents.
type metadata struct {
	stat   unix.Stat_t
	xattrs map[string]string
}

func (m *metadata) read(f *os.File, buf []byte) error {
	if err := unix.Fstat(int(f.Fd()), &m.stat); err != nil {
		return err
	}

	n, err := unix.Listxattr(pathOf(f), buf)
	if errors.Is(err, unix.ENOTSUP) || (n == 0 && err == nil) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list attributes: %w", err)
	}

	m.xattrs = map[string]string{}
	for name := range strings.SplitSeq(string(buf[:n-1]), "\x00") {
		switch size, err := unix.Getxattr(pathOf(f), name, buf); {
		case name == selinux, errors.Is(err, unix.ENODATA):
		case err != nil:
			return fmt.Errorf("read an attribute: %w", err)
		default:
			m.xattrs[name] = string(buf[:size])
		}
	}
	return nil
}

// apply sets the owner first, because that clears capabilities and the set-user-ID bit.
func (m *metadata) apply(name string) error {
	err := unix.Lchown(name, int(m.stat.Uid), int(m.stat.Gid))
	for attribute, value := range m.xattrs {
		err = errs.First(err, unix.Lsetxattr(name, attribute, []byte(value), 0))
	}
	if m.stat.Mode&unix.S_IFMT != unix.S_IFLNK {
		err = errs.First(err, unix.Chmod(name, m.stat.Mode&0o7777))
	}

	times := []unix.Timespec{m.stat.Atim, m.stat.Mtim}
	if err = errs.First(err, unix.UtimesNanoAt(unix.AT_FDCWD, name, times, unix.AT_SYMLINK_NOFOLLOW)); err != nil {
		return fmt.Errorf("set the metadata of a file: %w", err)
	}
	return nil
}
