package runtime

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/archive"
	"github.com/drover-io/drover/runtime/internal/safefs"
)

const (
	maxDepth   = 100       // directory nesting in an archive
	maxEntries = 1_000_000 // entries in an archive
)

// Pack writes a file or the contents of a directory to w as a tar archive. It preserves symbolic links and skips
// sockets, pipes and devices. A file that changes concurrently is archived with the size that it had when it was
// opened.
func (f *Files) Pack(ctx context.Context, path string, w io.Writer) error {
	c, err := f.resolve(path, true)
	if err != nil {
		return err
	}
	defer c.close()
	p := packer{ctx: ctx, w: tar.NewWriter(w)}
	if c.base != "" {
		err = p.file(c, c.base, c.base)
	} else {
		err = p.dir(c, "", 0)
	}
	if err != nil {
		return wrapPathError(path, err)
	}
	return p.w.Close()
}

type packer struct {
	ctx     context.Context // the context of the Pack call
	w       *tar.Writer
	entries int
}

// dir archives the contents of the cursor's directory under prefix.
func (p *packer) dir(c *cursor, prefix string, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("%s: directories are nested more than %d levels deep: %w", c.displayPath(), maxDepth,
			ErrBadPath)
	}
	names, err := c.names()
	if err != nil {
		return err
	}
	for _, name := range names {
		info, err := c.info(name)
		if errors.Is(err, unix.ENOENT) {
			continue // deleted concurrently
		}
		if err != nil {
			return err
		}
		entryName := filepath.Join(prefix, name)
		switch {
		case info.Mode.IsRegular():
			err = p.file(c, name, entryName)
		case info.Mode&fs.ModeSymlink != 0:
			err = p.writeHeader(tar.Header{Typeflag: tar.TypeSymlink, Name: entryName, Linkname: info.Link,
				ModTime: info.ModTime,
				Mode:    0o777})
		case info.Mode.IsDir():
			err = p.subdir(c, name, entryName, info, depth)
		}
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return nil
}

func (p *packer) subdir(c *cursor, name, entryName string, info FileInfo, depth int) error {
	fd, err := safefs.Openat(c.top(), name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := p.writeHeader(tar.Header{Typeflag: tar.TypeDir, Name: entryName + "/", Mode: int64(info.Mode.Perm()),
		ModTime: info.ModTime}); err != nil {
		return err
	}
	below := &cursor{f: c.f, fds: append(c.fds[:len(c.fds):len(c.fds)], fd),
		dirNames: append(c.dirNames[:len(c.dirNames):len(c.dirNames)],
			name)}
	return p.dir(below, entryName, depth+1)
}

func (p *packer) writeHeader(h tar.Header) error {
	p.entries++
	if p.entries > maxEntries {
		return fmt.Errorf("more than %d files: %w", maxEntries, ErrBadPath)
	}
	if err := p.ctx.Err(); err != nil {
		return context.Cause(p.ctx)
	}
	return p.w.WriteHeader(&h)
}

func (p *packer) file(c *cursor, name, entryName string) error {
	file, err := c.open(name, unix.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	h := tar.Header{Typeflag: tar.TypeReg, Name: entryName, Size: info.Size(), Mode: int64(info.Mode().Perm()),
		ModTime: info.ModTime()}
	if err := p.writeHeader(h); err != nil {
		return err
	}
	n, err := io.Copy(p.w, io.LimitReader(file, h.Size))
	if err != nil {
		return err
	}
	_, err = io.CopyN(p.w, zeros{}, h.Size-n) // pad a file that was truncated while it was read
	return err
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}

// Unpack extracts a tar archive into a directory, which must be one that tasks can write to. It overwrites existing
// files and follows no symbolic links below the directory. New files get the owner of the directory. An incomplete
// archive changes nothing.
func (f *Files) Unpack(ctx context.Context, path string, r io.Reader) error {
	c, err := f.resolve(path, true)
	if err != nil {
		return err
	}
	defer c.close()
	if c.base != "" {
		return fmt.Errorf("%s is not a directory: %w", path, ErrBadPath)
	}
	var st unix.Stat_t
	if err := unix.Fstat(c.top(), &st); err != nil {
		return wrapPathError(path, err)
	}

	// Files are overwritten in place, so the archive is stored and verified first.
	stored, err := os.CreateTemp(f.dir, ".upload")
	if err != nil {
		return wrapDiskFull(err)
	}
	defer stored.Close()
	if err := os.Remove(stored.Name()); err != nil {
		return err
	}
	if err := eachEntry(ctx, io.TeeReader(r, stored), func(*tar.Header, io.Reader) error { return nil }); err != nil {
		return err
	}
	if _, err := stored.Seek(0, io.SeekStart); err != nil {
		return err
	}

	u := unpacker{root: c, uid: int(st.Uid), gid: int(st.Gid), created: map[uint64]bool{}}
	return eachEntry(ctx, stored, u.entry)
}

// eachEntry calls visit for each entry of a tar archive.
func eachEntry(ctx context.Context, r io.Reader, visit func(*tar.Header, io.Reader) error) error {
	entries := archive.NewReader(r, archive.Limits{Entries: maxEntries})
	err := archive.Walk(entries, func(h *tar.Header, r io.Reader) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := visit(h, r); err != nil {
			return fmt.Errorf("unpack %.200q: %w", h.Name, classifyUnpackError(err))
		}
		return nil
	})

	_, unreadable := errors.AsType[archive.HeaderError](err)
	_, diskFailed := errors.AsType[*fs.PathError](err)
	switch {
	case !unreadable:
		return err
	case diskFailed:
		return fmt.Errorf("store the archive: %w", wrapDiskFull(err))
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("the archive is truncated: %w", ErrBadPath)
	}
	return fmt.Errorf("read the archive: %w: %w", err, ErrBadPath)
}

// classifyUnpackError distinguishes errors caused by the archive or its destination from errors of the node.
func classifyUnpackError(err error) error {
	switch {
	case errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP):
		return fmt.Errorf("a parent in the path is a file or a symbolic link, which is not followed: %w", ErrBadPath)
	case errors.Is(err, unix.ENOENT):
		return fmt.Errorf("the destination is not writable; write below alloc/data, or a task's local or tmp "+
			"directory: %w",
			ErrForbidden)
	case errors.Is(err, unix.EISDIR):
		return fmt.Errorf("a directory with this name exists: %w", ErrBadPath)
	case errors.Is(err, unix.ENXIO), errors.Is(err, unix.ENAMETOOLONG):
		return fmt.Errorf("%w: %w", err, ErrBadPath)
	}
	return wrapDiskFull(err)
}

// unpacker cannot use archive.Extractor, because an os.Root follows the links that a task creates.
type unpacker struct {
	root     *cursor
	uid, gid int
	created  map[uint64]bool // inodes of the new directories; existing ones keep their mode
}

// entry extracts one archive entry.
func (u *unpacker) entry(h *tar.Header, r io.Reader) error {
	name := filepath.Clean(h.Name)
	if name == "." {
		return nil
	}
	if !filepath.IsLocal(name) || len(name) > maxPath || strings.Count(name, "/") > maxDepth {
		return fmt.Errorf("the path is outside the destination or too long: %w", ErrBadPath)
	}
	parts := strings.Split(name, "/")
	if h.Typeflag != tar.TypeDir {
		parts = parts[:len(parts)-1]
	}
	dir, err := u.descend(parts)
	if err != nil {
		return err
	}
	defer func() {
		for _, fd := range dir.fds[len(u.root.fds):] {
			_ = unix.Close(fd) // directory descriptors have nothing to flush
		}
	}()
	if err := dir.checkWritable(); err != nil {
		return err
	}
	base := filepath.Base(name)
	switch h.Typeflag {
	case tar.TypeDir:
		return u.setDirMode(dir.top(), h.FileInfo().Mode())
	case tar.TypeReg:
		if err := dir.checkVisible(base); err != nil {
			return err
		}
		return u.file(dir, base, h, r)
	case tar.TypeSymlink:
		if !filepath.IsLocal(filepath.Join(filepath.Dir(name), h.Linkname)) || filepath.IsAbs(h.Linkname) {
			return fmt.Errorf("the link target %s is outside the destination: %w", h.Linkname, ErrBadPath)
		}
		return u.link(dir, base, h.Linkname)
	}
	return fmt.Errorf("the entry is not a file, directory or symbolic link: %w", ErrBadPath)
}

// descend returns a cursor for a subdirectory, creating missing directories.
func (u *unpacker) descend(parts []string) (*cursor, error) {
	dir := &cursor{f: u.root.f, fds: u.root.fds[:len(u.root.fds):len(u.root.fds)],
		dirNames: u.root.dirNames[:len(u.root.dirNames):len(u.root.dirNames)]}
	fail := func(err error) (*cursor, error) {
		for _, fd := range dir.fds[len(u.root.fds):] {
			_ = unix.Close(fd) // directory descriptors have nothing to flush
		}
		return nil, err
	}
	for _, part := range parts {
		if err := dir.checkVisible(part); err != nil {
			return fail(err)
		}
		created := false
		if err := dir.checkWritable(); err == nil {
			err = unix.Mkdirat(dir.top(), part, 0o755)
			if err != nil && !errors.Is(err, unix.EEXIST) {
				return fail(err)
			}
			created = err == nil
		}
		fd, err := safefs.Openat(dir.top(), part, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
		if err != nil {
			return fail(err)
		}
		dir.fds, dir.dirNames = append(dir.fds, fd), append(dir.dirNames, part)
		if created {
			if err := u.initDir(fd); err != nil {
				return fail(err)
			}
		}
	}
	return dir, nil
}

// initDir records a new directory and sets its owner.
func (u *unpacker) initDir(fd int) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	u.created[st.Ino] = true

	if os.Geteuid() != 0 {
		return nil
	}
	return unix.Fchown(fd, u.uid, u.gid)
}

// setDirMode sets the mode of a directory if it is new.
func (u *unpacker) setDirMode(fd int, mode fs.FileMode) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || !u.created[st.Ino] {
		return err
	}
	return unix.Fchmod(fd, uint32(archive.DirMode(mode)))
}

// checkWritable returns ErrForbidden unless tasks can write to the cursor's directory.
func (c *cursor) checkWritable() error {
	dirs := c.dirNames[1:]
	if len(dirs) >= 2 && dirs[0] == sharedName && dirs[1] != filepath.Base(logsName) {
		return nil
	}
	if len(dirs) >= 2 && dirs[0] != sharedName && (dirs[1] == localName || dirs[1] == tmpName) {
		return nil
	}
	return fmt.Errorf("%s is not writable; write below alloc/data, or a task's local or tmp directory: %w",
		c.displayPath(),
		ErrForbidden)
}

// link creates a symbolic link, replacing an existing file or link.
func (u *unpacker) link(dir *cursor, base, target string) error {
	err := unix.Symlinkat(target, dir.top(), base)
	if errors.Is(err, unix.EEXIST) {
		if err = unix.Unlinkat(dir.top(), base, 0); err == nil {
			err = unix.Symlinkat(target, dir.top(), base)
		}
	}
	return err
}

// file extracts a regular file. An existing file is overwritten in place, so processes that have it open see the
// change. An existing symbolic link is replaced, not followed.
func (u *unpacker) file(dir *cursor, base string, h *tar.Header, r io.Reader) error {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") { // a small sparse entry could fill the disk
			return fmt.Errorf("sparse files are not supported: %w", ErrBadPath)
		}
	}
	file, err := dir.open(base, unix.O_WRONLY|unix.O_CREAT, 0o600)
	if errors.Is(err, unix.ELOOP) {
		if err = unix.Unlinkat(dir.top(), base, 0); err == nil {
			file, err = dir.open(base, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL, 0o600)
		}
	}
	if err != nil {
		return err
	}
	err = file.Truncate(0)
	if err == nil {
		_, err = io.Copy(file, r)
	}
	if err == nil {
		err = file.Chmod(h.FileInfo().Mode().Perm())
	}
	if err == nil && os.Geteuid() == 0 {
		err = file.Chown(u.uid, u.gid)
	}
	if err == nil && !h.ModTime.IsZero() {
		tv := []unix.Timeval{unix.NsecToTimeval(time.Now().UnixNano()), unix.NsecToTimeval(h.ModTime.UnixNano())}
		err = unix.Futimes(int(file.Fd()), tv)
	}
	return errors.Join(err, file.Close())
}
