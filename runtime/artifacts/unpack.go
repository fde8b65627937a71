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
	u := &unpacker{Extractor: archive.Extractor{Root: root, Overwrite: archive.Replace}}
	u.Write = u.write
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
	if err := u.entry(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644}, r); err != nil {
		return err
	}
	return os.Chmod(filepath.Join(dir, name), defaultMode(filepath.Join(dir, name)))
}

// unreadableArchive wraps a read error with its likely causes.
func unreadableArchive(err error) error {
	return fmt.Errorf("the archive is damaged, is truncated or has a different format: %w", err)
}

type unpacker struct {
	archive.Extractor
	files int
	bytes int64
}

func (u *unpacker) tar(r io.Reader) error {
	err := archive.Walk(archive.NewReader(r, archive.Limits{}), u.entry) // u's limits apply to zip archives too
	if _, unreadable := errors.AsType[archive.HeaderError](err); unreadable {
		return unreadableArchive(err)
	}
	if err == nil && u.files == 0 {
		return errors.New("the archive is empty")
	}
	return err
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
	h := &tar.Header{Name: f.Name, Mode: int64(mode.Perm()), ModTime: f.Modified}
	switch {
	case mode.IsDir():
		h.Typeflag = tar.TypeDir
		if f.ExternalAttrs>>16 == 0 { // no Unix permissions, as in archives from Windows
			h.Mode = 0o755
		}
		return u.entry(h, nil)
	case !mode.IsRegular() && mode.Type() != fs.ModeSymlink:
		return u.entryError(h, archive.ErrType)
	}

	r, err := f.Open()
	if err != nil {
		return unreadableArchive(err)
	}
	defer r.Close()
	if mode.IsRegular() {
		h.Typeflag = tar.TypeReg
		return u.entry(h, r)
	}

	target, err := io.ReadAll(io.LimitReader(r, 4096))
	if err != nil {
		return unreadableArchive(err)
	}
	h.Typeflag, h.Linkname = tar.TypeSymlink, string(target)
	return u.entry(h, nil)
}

// entry counts and extracts an entry.
func (u *unpacker) entry(h *tar.Header, r io.Reader) error {
	u.files++
	if u.files > maxFiles {
		return permanentf("the archive has more than %d files", maxFiles)
	}

	err := u.Extract(h, r)
	name := filepath.Clean(h.Name)
	isFile := h.Typeflag == tar.TypeReg || h.Typeflag == tar.TypeGNUSparse
	switch {
	case err != nil:
	case h.Typeflag == tar.TypeDir && name != ".": // the archive does not determine the mode of its destination
		err = u.Root.Chmod(name, archive.DirMode(h.FileInfo().Mode()))
	case isFile && !h.ModTime.IsZero():
		err = u.Root.Chtimes(name, h.ModTime, h.ModTime)
	}
	return u.entryError(h, err)
}

// entryError adds the entry's name to err, and makes it permanent if the archive is not acceptable.
func (u *unpacker) entryError(h *tar.Header, err error) error {
	if err == nil || errors.Is(err, errPermanent) {
		return err
	}

	_, escape := u.Root.Lstat("..") // package os does not export this error
	switch {
	case errors.Is(err, archive.ErrType):
		return permanentf("%.200q is not a regular file, directory or link", h.Name)
	case errors.Is(err, archive.ErrOutside) && filepath.IsLocal(h.Name):
		return permanentf("%.200q points outside the archive, to %.200q", h.Name, h.Linkname)
	case errors.Is(err, archive.ErrOutside):
		return permanentf("%.200q points outside the archive", h.Name)
	case errors.Is(err, errors.Unwrap(escape)):
		return permanentf("%.200q points outside the archive through a symlink", h.Name)
	}
	return fmt.Errorf("%.200q: %w", h.Name, err)
}

// write fills a file and sets its mode.
func (u *unpacker) write(f *os.File, h *tar.Header, r io.Reader) error {
	n, err := io.Copy(f, io.LimitReader(r, maxBytes-u.bytes+1))
	if _, isWriteErr := errors.AsType[*fs.PathError](err); err != nil && !isWriteErr {
		err = unreadableArchive(err)
	}
	if u.bytes += n; err == nil && u.bytes > maxBytes {
		err = tooLargeError()
	}
	return errors.Join(err, f.Chmod(h.FileInfo().Mode().Perm()))
}
