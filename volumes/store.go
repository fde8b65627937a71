package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Store is the volumes in one directory.
type Store struct{ dir string }

// Owner is whose a new volume is, and who may enter it.
type Owner struct {
	Mode     string // octal; "" means 0755
	UID, GID int
}

// Open returns the store in a directory, which need not be there yet.
func Open(dir string) *Store { return &Store{dir} }

func (s *Store) data(dir string) string { return filepath.Join(s.dir, "data", dir) }

// link is the symbolic link to a volume's directory. A name may have the form "namespace/name".
func (s *Store) link(name string) string {
	if strings.Contains(name, "/") {
		return filepath.Join(s.dir, "namespaces", name)
	}
	return filepath.Join(s.dir, "names", name)
}

// Path is the directory of a volume, "" where there is none.
func (s *Store) Path(name string) string {
	dir, err := os.Readlink(s.link(name))
	if err != nil {
		return ""
	}
	return s.data(filepath.Base(dir))
}

// Make makes an empty volume, or makes one of a directory that a container has made: it keeps its owner and its data.
func (s *Store) Make(name, dir, adopted string, o Owner) (string, error) {
	if err := s.prepare(); err != nil {
		return "", err
	}
	if _, err := os.Lstat(s.data(dir)); err == nil {
		return s.claim(name, dir)
	}
	if err := os.Rename(adopted, s.data(dir)); adopted != "" && err == nil {
		return s.claim(name, dir)
	} else if adopted != "" && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	mode := uint64(0o755)
	if o.Mode != "" {
		var err error
		if mode, err = strconv.ParseUint(o.Mode, 8, 32); err != nil {
			return "", fmt.Errorf("mode %q: %w", o.Mode, err)
		}
	}
	part, err := s.begin(dir)
	if err != nil {
		return "", err
	}
	if o.UID != 0 || o.GID != 0 {
		if err := os.Lchown(part, o.UID, o.GID); err != nil {
			return "", err
		}
	}
	if err := unix.Chmod(part, uint32(mode)); err != nil { // os.Chmod has its own bits
		return "", err
	}
	return s.finish(name, dir)
}

func (s *Store) prepare() error {
	for _, dir := range []string{"data", "names"} {
		if err := os.MkdirAll(filepath.Join(s.dir, dir), 0o711); err != nil {
			return err
		}
	}
	return nil
}

// begin makes the directory in which a copy grows, without what is left of an earlier try.
func (s *Store) begin(dir string) (part string, err error) {
	part = s.data("." + dir)
	if err := os.RemoveAll(part); err != nil {
		return "", err
	}
	return part, os.Mkdir(part, 0o700)
}

// finish has a copy that is whole take its place, once it is on disk.
func (s *Store) finish(name, dir string) (string, error) {
	part, err := os.Open(s.data("." + dir))
	if err != nil {
		return "", err
	}
	defer part.Close() // only read
	if err := unix.Syncfs(int(part.Fd())); err != nil {
		return "", fmt.Errorf("sync: %w", err)
	}
	if err := os.Rename(part.Name(), s.data(dir)); err != nil {
		return "", err
	}
	return s.claim(name, dir)
}

// claim has a volume's name lead to a directory.
func (s *Store) claim(name, dir string) (string, error) {
	next := s.link(name) + "\n" // no volume has such a name
	if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	links := filepath.Dir(next)
	target, err := filepath.Rel(links, s.data(dir))
	if err == nil {
		err = os.MkdirAll(links, 0o711)
	}
	if err == nil {
		err = os.Symlink(target, next)
	}
	if err != nil {
		return "", err
	}
	if err := os.Rename(next, s.link(name)); err != nil {
		return "", err
	}
	return s.data(dir), sync(links, filepath.Dir(links), s.dir, filepath.Join(s.dir, "data"))
}

func sync(dirs ...string) error {
	for _, dir := range dirs {
		f, err := os.Open(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// Remove removes a directory with all that is in it, whole or not.
func (s *Store) Remove(name, dir string) error {
	if s.Path(name) == s.data(dir) {
		if err := os.Remove(s.link(name)); err != nil {
			return err
		}
	}
	return errors.Join(os.RemoveAll(s.data("."+dir)), os.RemoveAll(s.data(dir)))
}

// Capacity is the size of the file system that a directory is on.
func Capacity(path string) int64 {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil {
		return 0
	}
	return int64(st.Blocks) * st.Bsize
}
