package archive

import (
	"archive/tar"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Errors of Extract.
var (
	// ErrOutside indicates that the name of an entry, or the target of a hard link, is not below the root.
	ErrOutside = errors.New("the path is outside the destination")
	// ErrType indicates an entry such as a device, for which the Extractor has no Special function.
	ErrType = errors.New("the entry is not a regular file, directory or link")
)

// Entries is a Reader, or a tar.Reader for an archive that other data follows.
type Entries interface {
	io.Reader
	Next() (*tar.Header, error)
}

// HeaderError indicates that Walk could not read the next header or the end of the archive.
type HeaderError struct{ Err error }

// Error implements error.
func (e HeaderError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e HeaderError) Unwrap() error { return e.Err }

// Walk calls visit for each entry, until that returns an error. It skips global headers, which describe no file.
func Walk(entries Entries, visit func(h *tar.Header, content io.Reader) error) error {
	for {
		h, err := entries.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return HeaderError{err}
		case h.Typeflag == tar.TypeXGlobalHeader:
			continue
		}

		if err := visit(h, entries); err != nil {
			return err
		}
	}
}

// Overwrite determines what happens if the name of an entry exists. A directory entry always accepts a directory.
type Overwrite int

const (
	// Never fails.
	Never Overwrite = iota
	// ReplaceFiles removes the old file or link, but fails if one of the two is a directory.
	ReplaceFiles
	// Replace also removes an empty directory, and accepts a link to a directory in place of one.
	Replace
	// InPlace is like Replace, but writes to an existing file as cp does, so it keeps its mode and its other names.
	InPlace
)

// Extractor creates the entries of an archive below Root. It does not check where symbolic links point, but follows
// none out of Root. Owners, times and limits are up to the caller.
type Extractor struct {
	Root      *os.Root
	Overwrite Overwrite
	// Perm returns the permissions, before the umask, for a new file or directory with the archived mode. If it is nil,
	// only the owner gets access.
	Perm func(archived fs.FileMode) fs.FileMode
	// Write fills a file, which Extract then closes. If it is nil, the content is copied.
	Write func(f *os.File, h *tar.Header, content io.Reader) error
	// Special creates an entry of any other type, such as a named pipe. It is optional.
	Special func(h *tar.Header) error
}

// Extract creates one entry. It also creates missing parents, which some programs do not archive.
func (x *Extractor) Extract(h *tar.Header, content io.Reader) error {
	name := filepath.Clean(h.Name)
	linksOutside := h.Typeflag == tar.TypeLink && !filepath.IsLocal(h.Linkname)
	if !filepath.IsLocal(name) || linksOutside {
		return ErrOutside
	}

	f, err := x.create(name, h)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err = x.Root.MkdirAll(filepath.Dir(name), 0o755); err == nil {
			f, err = x.create(name, h)
		}
	case errors.Is(err, fs.ErrExist):
		f, err = x.overwrite(name, h, err)
	}
	if f == nil {
		return err
	}

	if x.Write != nil {
		err = x.Write(f, h, content)
	} else {
		_, err = io.Copy(f, content)
	}
	return errors.Join(err, f.Close())
}

// create creates an entry, and returns it if it is a regular file.
func (x *Extractor) create(name string, h *tar.Header) (*os.File, error) {
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeGNUSparse:
		existing := os.O_EXCL
		if x.Overwrite == InPlace {
			existing = os.O_TRUNC
		}
		return x.Root.OpenFile(name, os.O_WRONLY|os.O_CREATE|existing, x.perm(h, 0o600))
	case tar.TypeDir:
		return nil, x.Root.Mkdir(name, x.perm(h, 0o700))
	case tar.TypeSymlink:
		return nil, x.Root.Symlink(h.Linkname, name)
	case tar.TypeLink:
		return nil, x.Root.Link(filepath.Clean(h.Linkname), name)
	}

	if x.Special == nil {
		return nil, ErrType
	}
	return nil, x.Special(h)
}

func (x *Extractor) perm(h *tar.Header, private fs.FileMode) fs.FileMode {
	if x.Perm == nil {
		return private
	}
	return x.Perm(h.FileInfo().Mode()).Perm()
}

// overwrite is like create after that has failed with errExists.
func (x *Extractor) overwrite(name string, h *tar.Header, errExists error) (*os.File, error) {
	isDir, stat := h.Typeflag == tar.TypeDir, x.Root.Lstat
	if isDir && x.Overwrite >= Replace {
		stat = x.Root.Stat
	}

	old, err := stat(name)
	switch {
	case err != nil:
		return nil, err
	case isDir && old.IsDir():
		return nil, nil
	case x.Overwrite == Never:
		return nil, errExists
	case isDir, old.IsDir() && x.Overwrite == ReplaceFiles:
		return nil, errors.New("a directory and a file have the same name")
	case h.Typeflag == tar.TypeLink && filepath.Clean(h.Linkname) == name: // tar was given the file twice
		return nil, nil
	}

	if err := x.Root.Remove(name); err != nil {
		return nil, err
	}
	return x.create(name, h)
}

// Perm returns the archived permissions of a file, or the DirMode of a directory.
func Perm(archived fs.FileMode) fs.FileMode {
	if archived.IsDir() {
		return DirMode(archived)
	}
	return archived.Perm()
}
