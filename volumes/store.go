package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/mountsafe"
)

// Store manages the volumes in one directory.
type Store struct{ dir string }

// Owner is the owner and mode of a new volume.
type Owner struct {
	Mode     string // octal; "" means 0755
	UID, GID int
}

// Open returns the store in dir, which does not have to exist yet.
func Open(dir string) *Store { return &Store{dir} }

func (s *Store) data(dir string) string { return filepath.Join(s.dir, "data", dir) }

// link returns the path of the symbolic link to a volume's directory. A name may have the form "namespace/name".
func (s *Store) link(name string) string {
	if strings.Contains(name, "/") {
		return filepath.Join(s.dir, "namespaces", name)
	}
	return filepath.Join(s.dir, "names", name)
}

// Path returns the directory of a volume, or "" if the volume does not exist.
func (s *Store) Path(name string) string {
	dir, err := os.Readlink(s.link(name))
	if err != nil {
		return ""
	}
	return s.data(filepath.Base(dir))
}

// Paths returns the directories of all volumes by name.
func (s *Store) Paths() map[string]string {
	paths, root := map[string]string{}, os.DirFS(s.dir)
	bare, _ := fs.Glob(root, "names/*") // the patterns are valid
	scoped, _ := fs.Glob(root, "namespaces/*/*")

	for _, link := range append(bare, scoped...) {
		_, name, _ := strings.Cut(link, "/")
		if _, err := os.Stat(s.Path(name)); err == nil {
			paths[name] = s.Path(name)
		}
	}
	return paths
}

// ArrivedAfter reports whether a volume was created on this node, or moved to it, after a time.
func (s *Store) ArrivedAfter(name string, t time.Time) bool {
	link, err := os.Lstat(s.link(name))
	return err == nil && link.ModTime().After(t)
}

// Make creates an empty volume and returns its path. If adopted is an existing directory that a container created, that
// directory becomes the volume and keeps its owner and data.
func (s *Store) Make(name, dir, adopted string, o Owner) (string, error) {
	if err := s.prepare(); err != nil {
		return "", err
	}
	if _, err := os.Lstat(s.data(dir)); err == nil {
		return s.claim(name, dir)
	}
	if err := os.Rename(adopted, s.data(dir)); adopted != "" && err == nil {
		moveReplaced(adopted, s.data(dir))
		return s.claim(name, dir)
	} else if adopted != "" && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	staging, err := s.stage(dir)
	if err != nil {
		return "", err
	}
	if err := o.Apply(staging); err != nil {
		return "", err
	}
	return s.commit(name, dir)
}

// Apply gives a directory the owner and the mode.
func (o Owner) Apply(dir string) error {
	mode, err := strconv.ParseUint(cmp.Or(o.Mode, "0755"), 8, 32)
	if err != nil {
		return fmt.Errorf("mode %q: %w", o.Mode, err)
	}
	if o.UID != 0 || o.GID != 0 {
		if err := os.Lchown(dir, o.UID, o.GID); err != nil {
			return err
		}
	}
	return unix.Chmod(dir, uint32(mode)) // os.Chmod encodes the setuid, setgid and sticky bits differently
}

func (s *Store) prepare() error {
	for _, dir := range []string{"data", "names"} {
		if err := os.MkdirAll(filepath.Join(s.dir, dir), 0o711); err != nil {
			return err
		}
	}
	return nil
}

// stage creates the staging directory for a volume, removing any left by an earlier attempt.
func (s *Store) stage(dir string) (staging string, err error) {
	staging = s.data("." + dir)
	if err := mountsafe.RemoveAll(staging); err != nil {
		return "", err
	}
	return staging, os.Mkdir(staging, 0o700)
}

// commit syncs the staging directory to disk and moves it into place.
func (s *Store) commit(name, dir string) (string, error) {
	staging := s.data("." + dir)
	if err := syncFS(staging); err != nil {
		return "", err
	}
	if err := os.Rename(staging, s.data(dir)); err != nil {
		return "", err
	}
	return s.claim(name, dir)
}

// claim atomically points a volume's name at dir.
func (s *Store) claim(name, dir string) (string, error) {
	next := s.link(name) + "\n" // not a valid volume name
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
	return s.data(dir), syncDirs(links, filepath.Dir(links), s.dir, filepath.Join(s.dir, "data"))
}

func syncDirs(dirs ...string) error {
	for _, dir := range dirs {
		if err := atomicfile.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// Remove deletes a volume's directory, including any partial copy and the files that restores have replaced.
func (s *Store) Remove(name, dir string) error {
	if s.Path(name) == s.data(dir) {
		if err := os.Remove(s.link(name)); err != nil {
			return err
		}
	}
	return errors.Join(mountsafe.RemoveAll(s.data("."+dir)), RemoveDirectory(s.data(dir)), s.UnmarkSent(dir))
}

// Dir returns the path of a directory of the store, which need not exist.
func (s *Store) Dir(dir string) string { return s.data(dir) }

// Reclaim makes dir the directory of a volume again. Unless it exists, take must move the data to the given path. That
// is the last step that can fail, so removing a volume whose creation has failed deletes no data.
func (s *Store) Reclaim(name, dir string, take func(path string) error) (string, error) {
	if err := s.prepare(); err != nil {
		return "", err
	}
	if _, err := os.Lstat(s.data(dir)); err == nil && s.Path(name) == s.data(dir) {
		return s.data(dir), nil
	}

	path, err := s.claim(name, dir)
	if err == nil {
		err = take(path)
	}
	return path, err
}

// ErrNotEmpty is the error of Fill for a volume that has data.
var ErrNotEmpty = errors.New("the volume is not empty")

// Fill gives an empty volume the contents that fill writes into a directory, all at once. If fill fails, the volume
// does not change. The volume must not be mounted, and calls for one volume must not overlap.
func (s *Store) Fill(dir string, fill func(staging string) error) error {
	var old unix.Stat_t
	if err := unix.Stat(s.data(dir), &old); err != nil {
		return err
	}
	if entries, err := os.ReadDir(s.data(dir)); err != nil || len(entries) > 0 {
		return cmp.Or(err, ErrNotEmpty)
	}
	staging, err := s.stage(dir)
	if err != nil {
		return err
	}
	err = errors.Join(os.Lchown(staging, int(old.Uid), int(old.Gid)), unix.Chmod(staging, old.Mode&0o7777))
	if err == nil {
		err = fill(staging)
	}
	if err == nil {
		err = syncFS(staging)
	}
	if err == nil { // a deleted volume must not return
		_, err = os.Stat(s.data(dir))
	}
	if err == nil { // unlike os.Rename, this replaces a directory, but only an empty one
		err = unix.Rename(staging, s.data(dir))
	}
	if errors.Is(err, unix.ENOTEMPTY) {
		err = ErrNotEmpty
	}
	if err != nil {
		return errors.Join(err, mountsafe.RemoveAll(staging))
	}
	return syncDirs(filepath.Dir(staging))
}

// Capacity returns the size of the file system that contains path, or 0 if it is unknown.
func Capacity(path string) int64 {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil {
		return 0
	}
	return int64(st.Blocks) * st.Bsize
}
