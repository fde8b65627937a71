package volumes

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
)

// sentMark returns the path of the mark that MarkSent leaves. It is a symbolic link, which fits on a full disk.
func (s *Store) sentMark(dir string) string { return filepath.Join(s.dir, "sent."+filepath.Base(dir)) }

// MarkSent records that another node is getting a copy of a directory in a restore generation of the cluster. From then
// on, only the cluster's state of that generation says which of the two is current.
func (s *Store) MarkSent(dir string, generation uint64) error {
	if _, err := os.Lstat(s.data(dir)); err != nil {
		return err
	}
	if err := s.UnmarkSent(dir); err != nil {
		return err
	}

	if err := os.Symlink(strconv.FormatUint(generation, 10), s.sentMark(dir)); err != nil {
		return err
	}
	return syncDirs(s.dir)
}

// Sent returns the generation of a directory's mark, if it has one.
func (s *Store) Sent(dir string) (generation uint64, marked bool) {
	target, err := os.Readlink(s.sentMark(dir))
	if err == nil {
		generation, err = strconv.ParseUint(target, 10, 64)
	}
	return generation, err == nil
}

// UnmarkSent removes a directory's mark, if it has one.
func (s *Store) UnmarkSent(dir string) error {
	switch err := os.Remove(s.sentMark(dir)); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return syncDirs(s.dir)
}
