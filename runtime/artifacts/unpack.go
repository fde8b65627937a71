package artifacts

import (
	"archive/tar"
	"archive/zip"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

const maxFiles = 1_000_000 // of an archive

// unpack unpacks an archive into a directory. What would lead out of it is refused.
func unpack(file, kind, dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	u := &unpacker{root: root}
	if kind == "zip" {
		return u.zip(file)
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	packing := strings.TrimPrefix(strings.TrimPrefix(kind, "tar"), ".")
	r, err := decompress(f, packing)
	if err != nil {
		return broken(err)
	}
	defer r.Close()
	if strings.HasPrefix(kind, "tar") {
		return u.tar(r)
	}
	name := filepath.Base(file)
	if len(name) > len(packing)+1 && strings.EqualFold(filepath.Ext(name), "."+packing) {
		name = name[:len(name)-len(packing)-1]
	}
	if err := u.file(name, 0o644, time.Time{}, r); err != nil {
		return err
	}
	return os.Chmod(filepath.Join(dir, name), modeOf(filepath.Join(dir, name)))
}

func decompress(r io.Reader, packing string) (io.ReadCloser, error) {
	switch packing {
	case "gz":
		return gzip.NewReader(r)
	case "bz2":
		return io.NopCloser(bzip2.NewReader(r)), nil
	case "xz":
		x, err := xz.NewReader(r)
		return io.NopCloser(x), err
	case "zst":
		z, err := zstd.NewReader(r)
		if err != nil {
			return nil, err
		}
		return z.IOReadCloser(), nil
	}
	return io.NopCloser(r), nil
}

// broken says what is likely when an archive cannot be read.
func broken(err error) error {
	return fmt.Errorf("it cannot be read, it is cut off or another kind of file: %w", err)
}

type unpacker struct {
	root  *os.Root
	files int
	bytes int64
}

func (u *unpacker) tar(r io.Reader) error {
	tr := tar.NewReader(r)
	for {
		h, err := tr.Next()
		switch {
		case errors.Is(err, io.EOF) && u.files == 0:
			return errors.New("there is nothing in it")
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return broken(err)
		}
		if err := u.entry(h, tr); err != nil {
			return err
		}
	}
}

func (u *unpacker) entry(h *tar.Header, r io.Reader) error {
	switch h.Typeflag {
	case tar.TypeXGlobalHeader:
		return nil
	case tar.TypeDir:
		return u.dir(h.Name)
	case tar.TypeReg:
		return u.file(h.Name, h.FileInfo().Mode(), h.ModTime, r)
	case tar.TypeSymlink:
		return u.link(h.Name, func(name string) error { return u.root.Symlink(h.Linkname, name) })
	case tar.TypeLink:
		return u.link(h.Name, func(name string) error {
			old := filepath.Clean(h.Linkname)
			if !filepath.IsLocal(old) {
				return refuse("%.200q leads out of the archive, to %.200q", h.Name, h.Linkname)
			}
			return u.root.Link(old, name)
		})
	}
	return refuse("%.200q is neither a file, a directory nor a link", h.Name)
}

func (u *unpacker) zip(file string) error {
	z, err := zip.OpenReader(file)
	if err != nil {
		return broken(err)
	}
	defer z.Close()
	for _, f := range z.File {
		if err := u.zipped(f); err != nil {
			return err
		}
	}
	return nil
}

func (u *unpacker) zipped(f *zip.File) error {
	mode := f.Mode()
	if mode.IsDir() {
		return u.dir(f.Name)
	}
	if mode.Type() != 0 && mode.Type() != fs.ModeSymlink {
		return refuse("%.200q is neither a file, a directory nor a link", f.Name)
	}
	r, err := f.Open()
	if err != nil {
		return broken(err)
	}
	defer r.Close()
	if mode.IsRegular() {
		return u.file(f.Name, mode, f.Modified, r)
	}
	target, err := io.ReadAll(io.LimitReader(r, 4096))
	if err != nil {
		return broken(err)
	}
	return u.link(f.Name, func(name string) error { return u.root.Symlink(string(target), name) })
}

// enter checks the name of an entry, counts it, and makes the directory that it stands in.
func (u *unpacker) enter(written string) (name string, err error) {
	u.files++
	if u.files > maxFiles {
		return "", refuse("there are more than %d files in it", maxFiles)
	}
	name = filepath.Clean(written)
	if !filepath.IsLocal(name) {
		return "", refuse("%.200q leads out of the archive", written)
	}
	return name, u.within(written, u.root.MkdirAll(filepath.Dir(name), 0o755))
}

// within explains an error of the root, which refuses ways out of it by links of the archive.
func (u *unpacker) within(name string, err error) error {
	if err == nil || errors.Is(err, errPermanent) {
		return err
	}
	var at *fs.PathError
	if errors.As(err, &at) && strings.Contains(at.Err.Error(), "escapes") {
		return refuse("%.200q leads out of the archive, by a link in it", name)
	}
	return fmt.Errorf("%.200q: %w", name, err)
}

func (u *unpacker) dir(written string) error {
	name, err := u.enter(written)
	if err != nil {
		return err
	}
	return u.within(written, u.root.MkdirAll(name, 0o755))
}

func (u *unpacker) link(written string, make func(name string) error) error {
	name, err := u.enter(written)
	if err != nil {
		return err
	}
	err = make(name)
	if errors.Is(err, fs.ErrExist) { // the last one of a name counts
		if err = u.root.Remove(name); err == nil {
			err = make(name)
		}
	}
	return u.within(written, err)
}

func (u *unpacker) file(written string, mode fs.FileMode, at time.Time, r io.Reader) error {
	name, err := u.enter(written)
	if err != nil {
		return err
	}
	const flags = os.O_CREATE | os.O_EXCL | os.O_WRONLY
	f, err := u.root.OpenFile(name, flags, 0o600)
	if errors.Is(err, fs.ErrExist) {
		if err = u.root.Remove(name); err == nil {
			f, err = u.root.OpenFile(name, flags, 0o600)
		}
	}
	if err != nil {
		return u.within(written, err)
	}
	n, err := io.Copy(f, io.LimitReader(r, maxBytes-u.bytes+1))
	if _, ours := errors.AsType[*fs.PathError](err); err != nil && !ours {
		err = broken(err)
	}
	if u.bytes += n; err == nil && u.bytes > maxBytes {
		err = tooBig()
	}
	if err = errors.Join(err, f.Chmod(mode.Perm()), f.Close()); err != nil {
		return u.within(written, err)
	}
	if at.IsZero() {
		return nil
	}
	return u.within(written, u.root.Chtimes(name, at, at))
}
