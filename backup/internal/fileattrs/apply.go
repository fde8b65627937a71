package fileattrs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// Apply corrects the files that restic has restored into dir from a snapshot with the given tags. It changes nothing
// outside dir, whatever the tags contain. Nothing else may write to dir meanwhile.
func Apply(dir string, tags []string) error {
	err := decode(tags, func(e entry) error {
		if err := e.apply(dir); err != nil {
			return fmt.Errorf("%.200q: %w", e.Path, err)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("restore the attributes of files: %w", err)
	}
	return nil
}

// mangled returns what restic makes of a name: each invalid byte becomes U+FFFD.
func mangled(name []byte) string { return string([]rune(string(name))) }

// apply skips a file that a task replaced after Scan and before restic read it.
func (e entry) apply(dir string) error {
	rel := string(e.Path)
	if !filepath.IsLocal(rel) {
		return errors.New("the path is outside the volume")
	}

	path := dir
	for name := range strings.SplitSeq(filepath.Clean(rel), "/") {
		if info, err := os.Lstat(path); err != nil || !info.IsDir() {
			return ignore(err, unix.ENOENT)
		}
		path = filepath.Join(path, name)
	}

	matches, err := e.removeMangledXattrs(path)
	if err != nil {
		return err
	}
	if target, err := os.Readlink(path); err == nil && target == mangled(e.Target) {
		if err := relink(path, string(e.Target)); err != nil {
			return err
		}
		matches = true
	}
	if !matches && rel != top {
		return nil
	}

	for _, x := range e.Xattrs {
		// As in restic, an attribute of another file system, such as btrfs.compression, does not prevent a restore.
		if err := ignore(unix.Lsetxattr(path, string(x.Name), x.Value, 0), unix.ENOTSUP); err != nil {
			return fmt.Errorf("set %q: %w", x.Name, err)
		}
	}
	return nil
}

func (e entry) removeMangledXattrs(path string) (found bool, _ error) {
	for _, x := range e.Xattrs {
		if utf8.Valid(x.Name) {
			continue
		}

		switch err := unix.Lremovexattr(path, mangled(x.Name)); err {
		case nil:
			found = true
		case unix.ENOENT, unix.ENODATA, unix.ENOTSUP, unix.EPERM, unix.ERANGE: // restic has not set it
		default:
			return false, err
		}
	}
	return found, nil
}

// relink changes the target of a symbolic link, and keeps its owner, its times and those of its directory.
func relink(path, target string) error {
	var link, parent unix.Stat_t
	if err := errors.Join(unix.Lstat(path, &link), unix.Lstat(filepath.Dir(path), &parent)); err != nil {
		return err
	}
	if err := errors.Join(os.Remove(path), os.Symlink(target, path)); err != nil {
		return err
	}
	return errors.Join(os.Lchown(path, int(link.Uid), int(link.Gid)), setTimes(path, &link),
		setTimes(filepath.Dir(path), &parent))
}

func setTimes(path string, st *unix.Stat_t) error {
	return unix.UtimesNanoAt(unix.AT_FDCWD, path, []unix.Timespec{st.Atim, st.Mtim}, unix.AT_SYMLINK_NOFOLLOW)
}
