package artifacts

import (
	"archive/tar"
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/archive"
)

const maxFiles = 1_000_000 // per archive

// maxUnpackMemory limits confined downloads. It allows xz -9, zstd --long and the directory of a large zip file.
const maxUnpackMemory = 384 << 20

// unpack extracts an archive into dir. It rejects entries that would escape dir.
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
	compression := strings.TrimPrefix(strings.TrimPrefix(kind, "tar"), ".")
	r, err := archive.Decompress(f, compression)
	if err != nil {
		return unreadableArchive(err)
	}
	defer r.Close()
	if strings.HasPrefix(kind, "tar") {
		return u.tar(r)
	}
	name := filepath.Base(file)
	if len(name) > len(compression)+1 && strings.EqualFold(filepath.Ext(name), "."+compression) {
		name = name[:len(name)-len(compression)-1]
	}
	if err := u.file(name, 0o644, time.Time{}, r); err != nil {
		return err
	}
	return os.Chmod(filepath.Join(dir, name), defaultMode(filepath.Join(dir, name)))
}

// unreadableArchive wraps a read error with its likely causes.
func unreadableArchive(err error) error {
	return fmt.Errorf("the archive is damaged, is truncated or has a different format: %w", err)
}

type unpacker struct {
	root  *os.Root
	files int
	bytes int64
}

func (u *unpacker) tar(r io.Reader) error {
	tr := archive.NewReader(r, archive.Limits{}) // u enforces the limits, which apply to zip archives too
	for {
		h, err := tr.Next()
		switch {
		case errors.Is(err, io.EOF) && u.files == 0:
			return errors.New("the archive is empty")
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return unreadableArchive(err)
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
		return u.dir(h.Name, h.FileInfo().Mode())
	case tar.TypeReg, tar.TypeGNUSparse:
		return u.file(h.Name, h.FileInfo().Mode(), h.ModTime, r)
	case tar.TypeSymlink:
		return u.link(h.Name, func(name string) error { return u.root.Symlink(h.Linkname, name) })
	case tar.TypeLink:
		return u.link(h.Name, func(name string) error {
			old := filepath.Clean(h.Linkname)
			if !filepath.IsLocal(old) {
				return permanentf("%.200q points outside the archive, to %.200q", h.Name, h.Linkname)
			}
			return u.root.Link(old, name)
		})
	}
	return permanentf("%.200q is not a regular file, directory or link", h.Name)
}

func (u *unpacker) zip(file string) error {
	z, err := zip.OpenReader(file)
	if err != nil {
		return unreadableArchive(err)
	}
	defer z.Close()
	for _, f := range z.File {
		if err := u.zipEntry(f); err != nil {
			return err
		}
	}
	return nil
}

func (u *unpacker) zipEntry(f *zip.File) error {
	mode := f.Mode()
	if mode.IsDir() {
		if f.ExternalAttrs>>16 == 0 { // no Unix permissions, as in archives from Windows
			mode = 0o755
		}
		return u.dir(f.Name, mode)
	}
	if mode.Type() != 0 && mode.Type() != fs.ModeSymlink {
		return permanentf("%.200q is not a regular file, directory or link", f.Name)
	}
	r, err := f.Open()
	if err != nil {
		return unreadableArchive(err)
	}
	defer r.Close()
	if mode.IsRegular() {
		return u.file(f.Name, mode, f.Modified, r)
	}
	target, err := io.ReadAll(io.LimitReader(r, 4096))
	if err != nil {
		return unreadableArchive(err)
	}
	return u.link(f.Name, func(name string) error { return u.root.Symlink(string(target), name) })
}

// prepareEntry validates and counts an entry, creates its parent directory, and returns its cleaned name.
func (u *unpacker) prepareEntry(rawName string) (name string, err error) {
	u.files++
	if u.files > maxFiles {
		return "", permanentf("the archive has more than %d files", maxFiles)
	}
	name = filepath.Clean(rawName)
	if !filepath.IsLocal(name) {
		return "", permanentf("%.200q points outside the archive", rawName)
	}
	return name, u.entryError(rawName, u.root.MkdirAll(filepath.Dir(name), 0o755))
}

// entryError adds the entry's name to err. It recognizes os.Root's error for a path that escapes through a symlink.
func (u *unpacker) entryError(name string, err error) error {
	if err == nil || errors.Is(err, errPermanent) {
		return err
	}
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) && strings.Contains(pathErr.Err.Error(), "escapes") {
		return permanentf("%.200q points outside the archive through a symlink", name)
	}
	return fmt.Errorf("%.200q: %w", name, err)
}

func (u *unpacker) dir(rawName string, mode fs.FileMode) error {
	name, err := u.prepareEntry(rawName)
	if err != nil || name == "." { // the archive does not determine the mode of its destination
		return err
	}

	if err := u.root.MkdirAll(name, 0o700); err != nil {
		return u.entryError(rawName, err)
	}
	return u.entryError(rawName, u.root.Chmod(name, archive.DirMode(mode)))
}

func (u *unpacker) link(rawName string, create func(name string) error) error {
	name, err := u.prepareEntry(rawName)
	if err != nil {
		return err
	}
	err = create(name)
	if errors.Is(err, fs.ErrExist) { // the last entry with a name wins
		if err = u.root.Remove(name); err == nil {
			err = create(name)
		}
	}
	return u.entryError(rawName, err)
}

func (u *unpacker) file(rawName string, mode fs.FileMode, modTime time.Time, r io.Reader) error {
	name, err := u.prepareEntry(rawName)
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
		return u.entryError(rawName, err)
	}
	n, err := io.Copy(f, io.LimitReader(r, maxBytes-u.bytes+1))
	if _, isWriteErr := errors.AsType[*fs.PathError](err); err != nil && !isWriteErr {
		err = unreadableArchive(err)
	}
	if u.bytes += n; err == nil && u.bytes > maxBytes {
		err = tooLargeError()
	}
	if err = errors.Join(err, f.Chmod(mode.Perm()), f.Close()); err != nil {
		return u.entryError(rawName, err)
	}
	if modTime.IsZero() {
		return nil
	}
	return u.entryError(rawName, u.root.Chtimes(name, modTime, modTime))
}
