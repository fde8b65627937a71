package fileattrs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

const (
	top = "."
	// selinux is not saved, because labels are specific to a node.
	selinux = "security.selinux"
	// maxXattr is the kernel's limit for a value and for a list of names, in bytes.
	maxXattr = 64 << 10
)

// entry is the metadata of a file. It has no strings, because JSON cannot represent those that are not UTF-8.
type entry struct {
	Path   []byte
	Target []byte  `json:",omitempty"` // of a symbolic link, unless it is UTF-8
	Xattrs []xattr `json:",omitempty"` // all that the file has
}

type xattr struct{ Name, Value []byte }

// Scan returns the tags for a snapshot of dir. It opens files by path, so a directory that tasks can change must be
// mounted with nosymfollow. progress receives the total length of the files so far.
func Scan(ctx context.Context, dir string, progress func(bytes int64)) ([]string, error) {
	var out encoder
	var total int64
	buf := make([]byte, maxXattr)

	visit := func(path string, d fs.DirEntry) error {
		info, err := d.Info()
		if err != nil {
			return err
		}
		if info.Mode().IsRegular() {
			total += info.Size()
			progress(total)
		}

		rel, _ := filepath.Rel(dir, path) // path is below dir
		e, err := read(path, rel, info.Mode(), buf)
		if err != nil || len(e.Target)+len(e.Xattrs) == 0 {
			return err
		}
		return out.add(e)
	}

	// The trailing dot follows a link to the directory.
	err := filepath.WalkDir(dir+"/.", func(path string, d fs.DirEntry, err error) error {
		if err == nil {
			err = visit(path, d)
		}
		if err != nil && !replaced(err) {
			return fmt.Errorf("save the attributes of %.200q: %w", strings.TrimPrefix(path, dir), err)
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	return out.tags()
}

// replaced reports whether an error means that a task has removed or replaced a file during the backup.
func replaced(err error) bool {
	errno, _ := errors.AsType[unix.Errno](err)
	return slices.Contains([]unix.Errno{unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.EINVAL}, errno)
}

// read returns an entry with only a path if restic loses nothing of a file.
func read(path, rel string, mode fs.FileMode, buf []byte) (entry, error) {
	e := entry{Path: []byte(rel)}
	if mode&fs.ModeSymlink != 0 {
		target, err := os.Readlink(path)
		if err != nil {
			return e, err
		}
		if !utf8.ValidString(target) {
			e.Target = []byte(target)
		}
	}

	n, err := unix.Llistxattr(path, buf)
	if err != nil {
		return e, ignore(err, unix.ENOTSUP)
	}
	if rel != top && e.Target == nil && utf8.Valid(buf[:n]) {
		return e, nil
	}

	for name := range strings.SplitSeq(string(buf[:n]), "\x00") {
		if name == "" || name == selinux {
			continue
		}
		switch size, err := unix.Lgetxattr(path, name, buf); {
		case err == nil:
			e.Xattrs = append(e.Xattrs, xattr{[]byte(name), slices.Clone(buf[:size])})
		case !errors.Is(err, unix.ENODATA):
			return e, err
		}
	}
	return e, nil
}

func ignore(err, harmless error) error {
	if errors.Is(err, harmless) {
		return nil
	}
	return err
}
