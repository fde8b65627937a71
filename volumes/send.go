package volumes

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"
)

const (
	xattrKey = "SCHILY.xattr."    // PAX record prefix used by tar programs
	totalKey = "DROVER.total"     // total size of all files, recorded in the first entry
	selinux  = "security.selinux" // not copied, because labels are specific to a node
)

// Send writes a volume's directory to w as a compressed tar archive. The directory must not change meanwhile. The
// archive preserves owners, modes, times, extended attributes, hard and symbolic links, named pipes and devices.
// Sockets are omitted, since programs recreate them.
func (s *Store) Send(ctx context.Context, dir string, w io.Writer) error {
	return Pack(ctx, s.data(dir), nil, w)
}

// Pack is like Send for any directory. If keep is not nil, it selects the entries to include by their relative path.
func Pack(ctx context.Context, root string, keep func(rel string, d fs.DirEntry) bool, w io.Writer) error {
	total, err := sizeOf(root, keep)
	if err != nil {
		return err
	}
	z, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	p := &sender{ctx: ctx, root: root, w: tar.NewWriter(z), seen: map[inode]string{}}
	err = walk(root, keep, func(path string, d fs.DirEntry) error { return p.writeEntry(path, d, total) })
	if err != nil {
		return err // omit the trailer, so that the reader sees an incomplete archive
	}
	return errors.Join(p.w.Close(), z.Close())
}

// walk calls visit for root and for each entry that keep selects.
func walk(root string, keep func(rel string, d fs.DirEntry) bool, visit func(string, fs.DirEntry) error) error {
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if rel := strings.TrimPrefix(path, root+"/"); path != root && keep != nil && !keep(rel, d) {
			if d.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		return visit(path, d)
	})
}

func sizeOf(root string, keep func(rel string, d fs.DirEntry) bool) (total int64, err error) {
	err = walk(root, keep, func(_ string, d fs.DirEntry) error {
		if !d.Type().IsRegular() {
			return nil
		}
		info, err := d.Info()
		if err == nil {
			total += info.Size()
		}
		return err
	})
	return total, err
}

type inode struct{ dev, ino uint64 }

type sender struct {
	ctx  context.Context // valid for one call to Pack
	root string
	w    *tar.Writer
	seen map[inode]string // first archived name of each hard-linked file
}

func (p *sender) writeEntry(path string, d fs.DirEntry, total int64) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	info, err := d.Info()
	if err != nil {
		return err
	}
	if info.Mode()&fs.ModeSocket != 0 {
		return nil
	}
	h, err := p.header(path, info)
	if err != nil {
		return err
	}
	if path == p.root {
		h.PAXRecords[totalKey] = strconv.FormatInt(total, 10)
	}
	if err := p.w.WriteHeader(h); err != nil || h.Typeflag != tar.TypeReg {
		return err
	}
	return p.writeContent(path, h.Size)
}

func (p *sender) header(path string, info fs.FileInfo) (*tar.Header, error) {
	link := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		var err error
		if link, err = os.Readlink(path); err != nil {
			return nil, err
		}
	}
	h, err := tar.FileInfoHeader(info, link)
	if err != nil {
		return nil, err
	}
	if h.Name, err = filepath.Rel(p.root, path); err != nil {
		return nil, err
	}
	h.Uname, h.Gname = "", "" // user and group names differ between nodes
	h.Format = tar.FormatPAX
	if h.PAXRecords, err = xattrs(path, info); err != nil {
		return nil, fmt.Errorf("read the extended attributes of %s: %w", path, err)
	}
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

func (p *sender) writeContent(path string, size int64) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	if _, err := io.CopyN(p.w, f, size); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// xattrs returns a file's extended attributes as PAX records.
func xattrs(path string, info fs.FileInfo) (map[string]string, error) {
	out := map[string]string{}
	if info.Mode()&fs.ModeSymlink != 0 {
		return out, nil
	}
	names := make([]byte, 64<<10)
	n, err := unix.Llistxattr(path, names)
	if errors.Is(err, unix.ENOTSUP) {
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	value := make([]byte, 64<<10)
	for name := range strings.SplitSeq(strings.TrimSuffix(string(names[:n]), "\x00"), "\x00") {
		if name == "" || name == selinux {
			continue
		}
		size, err := unix.Lgetxattr(path, name, value)
		if err != nil {
			return nil, err
		}
		out[xattrKey+name] = string(value[:size])
	}
	return out, nil
}
