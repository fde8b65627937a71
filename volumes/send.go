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
	xattrKey = "SCHILY.xattr."    // as tar programs have it
	totalKey = "DROVER.total"     // bytes of all files, said with the first entry
	selinux  = "security.selinux" // a label is the node's own
)

// Send writes a directory, which nobody changes meanwhile, as a compressed tar archive: with owners, modes, times,
// extended attributes, links of both kinds, pipes and devices. Sockets are left out: their programs make them.
func (s *Store) Send(ctx context.Context, dir string, w io.Writer) error {
	return Pack(ctx, s.data(dir), nil, w)
}

// Pack is Send for any directory, or for what keep says of it by a path below it; nil is all.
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
	err = walk(root, keep, func(path string, d fs.DirEntry) error { return p.entry(path, d, total) })
	if err != nil {
		return err // without the archive's end: the reader must see that it is incomplete
	}
	return errors.Join(p.w.Close(), z.Close())
}

// walk visits what is kept of a directory.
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
	ctx  context.Context // ends with Send
	root string
	w    *tar.Writer
	seen map[inode]string // files with several names, by the first
}

func (p *sender) entry(path string, d fs.DirEntry, total int64) error {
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
	return p.content(path, h.Size)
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
	h.Uname = ""
	h.Gname = ""
	h.Format = tar.FormatPAX // who has which name differs between nodes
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

func (p *sender) content(path string, size int64) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() // only read
	if _, err := io.CopyN(p.w, f, size); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// xattrs are the extended attributes of a file as records of its entry.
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
