package volumes

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"
)

const (
	xattrKey = "SCHILY.xattr."    // PAX record prefix used by tar programs
	totalKey = "DROVER.total"     // total size of all files, recorded in the first entry
	selinux  = "security.selinux" // not copied, because labels are specific to a node

	// allocatedKey marks a file without holes in the output of Pack, which has no sparse entries.
	allocatedKey = "DROVER.allocated"
	// escapedComment marks an entry with escaped attribute names. It is a comment, because tar warns of unknown keys.
	escapedComment = "attribute names are escaped"

	// maxSentPathBytes bounds the time and memory for a deep tree, which grow with the square of its depth.
	maxSentPathBytes = 2 * maxPathBytes
)

// Send writes a volume's directory to w as a compressed tar archive. The directory must not change meanwhile. The
// archive preserves owners, modes, times, extended attributes, hard and symbolic links, named pipes and devices.
// Sockets are omitted, since programs recreate them.
func (s *Store) Send(ctx context.Context, dir string, w io.Writer) error {
	return Pack(ctx, s.data(dir), nil, w)
}

// Pack is like Send for any directory. If keep is not nil, it selects the entries to include by their relative path.
func Pack(ctx context.Context, root string, keep func(rel string, d fs.DirEntry) bool, w io.Writer) error {
	z, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	if err := (&sender{keep: keep, withTotal: true}).send(ctx, root, z); err != nil {
		return err
	}
	return z.Close()
}

type inode struct{ dev, ino uint64 }

// sender writes one directory as a tar archive.
type sender struct {
	keep      func(rel string, d fs.DirEntry) bool // nil keeps everything
	withTotal bool                                 // write totalKey and allocatedKey
	sparse    bool                                 // omit the holes of files
	fromDisk  bool                                 // bypass the page cache

	root  *os.Root // keeps a task that replaces files with links from exposing the node's files
	out   *headerWriter
	w     *tar.Writer
	total int64
	seen  map[inode]string // first archived name of each hard-linked file
}

// send writes the archive. After an error it omits the trailer, so that the reader sees an incomplete archive.
func (p *sender) send(ctx context.Context, dir string, w io.Writer) (err error) {
	if p.root, err = os.OpenRoot(dir); err != nil {
		return err
	}
	defer p.root.Close()
	p.out, p.seen = &headerWriter{w: w}, map[inode]string{}
	p.w = tar.NewWriter(p.out)
	if p.withTotal {
		if err := p.walk(ctx, ".", p.addToTotal); err != nil {
			return err
		}
	}
	if err := p.walk(ctx, ".", p.writeEntry); err != nil {
		return err
	}
	return p.w.Close()
}

// walk calls visit for name and for the entries below it that p.keep selects, in lexical order.
func (p *sender) walk(ctx context.Context, name string, visit func(string, fs.FileInfo) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if len(name) > maxSentPathBytes {
		return fmt.Errorf("%.100s…: %w; remove the directories whose paths exceed %d bytes", name, unix.ENAMETOOLONG,
			maxSentPathBytes)
	}
	info, err := p.root.Lstat(name)
	if err != nil {
		return err
	}
	if name != "." && p.keep != nil && !p.keep(name, fs.FileInfoToDirEntry(info)) {
		return nil
	}
	if err := visit(name, info); err != nil || !info.IsDir() {
		return err
	}
	dir, err := p.root.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	names, err := dir.Readdirnames(-1)
	if err := errors.Join(err, dir.Close()); err != nil {
		return err
	}
	slices.Sort(names)
	for _, child := range names {
		if err := p.walk(ctx, path.Join(name, child), visit); err != nil {
			return err
		}
	}
	return nil
}

func (p *sender) addToTotal(_ string, info fs.FileInfo) error {
	if info.Mode().IsRegular() {
		p.total += info.Size()
	}
	return nil
}

func (p *sender) writeEntry(name string, info fs.FileInfo) error {
	if info.Mode()&fs.ModeSocket != 0 {
		return nil
	}
	h, err := p.header(name, info)
	if err != nil {
		return err
	}
	if h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeDir {
		return p.w.WriteHeader(h)
	}
	f, err := p.open(name, info)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	if h.PAXRecords, err = xattrs(f); err != nil {
		return fmt.Errorf("read the extended attributes of %s: %w", name, err)
	}
	if name == "." && p.withTotal {
		h.PAXRecords[totalKey] = strconv.FormatInt(p.total, 10)
	}
	allocated := h.Size > 0 && fullyAllocated(info)
	if allocated && p.withTotal {
		h.PAXRecords[allocatedKey] = "1"
	}
	if err := p.writeContent(h, f, allocated); err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	return nil
}

// open opens the file that info describes. It checks first that a task has not replaced it, because merely opening a
// device can have effects.
func (p *sender) open(name string, info fs.FileInfo) (*os.File, error) {
	entry, err := p.root.OpenFile(name, unix.O_PATH, 0)
	if err != nil {
		return nil, err
	}
	defer entry.Close()

	now, err := entry.Stat()
	if err != nil || !os.SameFile(info, now) || now.Mode().Type() != info.Mode().Type() { // inode numbers are reused
		return nil, errors.Join(err, fmt.Errorf("%s was replaced while it was being read", name))
	}

	f, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", entry.Fd()), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: errors.Unwrap(err)}
	}
	return f, nil
}

func (p *sender) header(name string, info fs.FileInfo) (*tar.Header, error) {
	link := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		var err error
		if link, err = p.root.Readlink(name); err != nil {
			return nil, err
		}
	}
	h, err := tar.FileInfoHeader(info, link)
	if err != nil {
		return nil, err
	}
	h.Name, h.Format = name, tar.FormatPAX
	h.Uname, h.Gname = "", "" // user and group names differ between nodes
	h.AccessTime, h.ChangeTime = time.Time{}, time.Time{}
	if st, ok := info.Sys().(*syscall.Stat_t); ok && st.Nlink > 1 && !info.IsDir() {
		id := inode{uint64(st.Dev), st.Ino}
		if first := p.seen[id]; first != "" {
			h.Typeflag = tar.TypeLink
			h.Linkname = first
			h.Size = 0
		} else {
			p.seen[id] = h.Name
		}
	}
	return h, nil
}

// writeContent writes the header and the content of a regular file or a directory.
func (p *sender) writeContent(h *tar.Header, f *os.File, allocated bool) error {
	if p.sparse && h.Size > 0 && !allocated { // SEEK_HOLE also reports preallocated ranges
		if data := dataExtents(f, h.Size); len(data) != 1 || data[0].length != h.Size {
			return p.writeSparse(h, f, data)
		}
	}
	if p.fromDisk {
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // only a hint
	}
	if err := p.w.WriteHeader(h); err != nil {
		return err
	}
	return p.copyExtent(f, extent{0, h.Size})
}

func (p *sender) copyExtent(f *os.File, e extent) error {
	if e.length == 0 {
		return nil
	}
	_, err := io.CopyN(p.w, io.NewSectionReader(f, e.offset, e.length), e.length)
	return err
}

// The key of a PAX record cannot contain "=", so it is escaped as GNU tar expects. A "%" is escaped only where it is
// ambiguous, because older nodes do not unescape names.
var (
	xattrEscaper   = strings.NewReplacer("=", "%3D", "%3D", "%253D", "%25", "%2525")
	xattrUnescaper = strings.NewReplacer("%3D", "=", "%25", "%")
)

// xattrs returns a file's extended attributes as PAX records.
func xattrs(f *os.File) (map[string]string, error) {
	out := map[string]string{}
	n, err := unix.Flistxattr(int(f.Fd()), nil)
	if errors.Is(err, unix.ENOTSUP) || err == nil && n == 0 {
		return out, nil
	}
	names := make([]byte, 64<<10)
	if n, err = unix.Flistxattr(int(f.Fd()), names); err != nil {
		return nil, err
	}
	value := make([]byte, 64<<10)
	for name := range strings.SplitSeq(strings.TrimSuffix(string(names[:n]), "\x00"), "\x00") {
		if name == "" || name == selinux {
			continue
		}
		size, err := unix.Fgetxattr(int(f.Fd()), name, value)
		if err != nil {
			return nil, err
		}

		escaped := xattrEscaper.Replace(name)
		out[xattrKey+escaped] = string(value[:size])
		if escaped != name {
			out["comment"] = escapedComment
		}
	}
	return out, nil
}
