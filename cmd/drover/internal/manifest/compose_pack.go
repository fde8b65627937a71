package manifest

import (
	"archive/tar"
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/drover-io/drover/internal/errs"
)

// pack writes the contents of a directory, or a single file, as a tar archive with owners, modes and times. It follows
// no link but source itself, and omits sockets and devices. After an error the archive is incomplete.
func pack(w io.Writer, source string) error {
	root, err := filepath.EvalSymlinks(source)
	if err != nil {
		return err
	}

	buffered := bufio.NewWriterSize(w, 256<<10)
	archive := tar.NewWriter(buffered)
	err = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.Type()&(fs.ModeSocket|fs.ModeDevice) != 0 {
			return err
		}

		rel := filepath.Base(source)
		if name != root || d.IsDir() {
			if rel, err = filepath.Rel(root, name); err != nil {
				return err
			}
		}
		return packEntry(archive, name, filepath.ToSlash(rel))
	})
	if err != nil {
		return err
	}
	return errs.First(archive.Close(), buffered.Flush())
}

func packEntry(archive *tar.Writer, name, as string) error {
	var link string
	info, err := os.Lstat(name)
	if err == nil && info.Mode()&fs.ModeSymlink != 0 {
		link, err = os.Readlink(name)
	}
	if err != nil {
		return err
	}

	header, err := tar.FileInfoHeader(info, filepath.ToSlash(link))
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	header.Name = as
	if err := archive.WriteHeader(header); err != nil || !info.Mode().IsRegular() {
		return err
	}

	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close() // read-only

	_, err = io.CopyN(archive, f, info.Size())
	if after, _ := f.Stat(); after != nil && (after.Size() != info.Size() || !after.ModTime().Equal(info.ModTime())) {
		return fmt.Errorf("%s changed while it was being copied", name)
	}
	return err
}
