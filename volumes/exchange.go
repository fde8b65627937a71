package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/mountsafe"
)

// maxReplaced limits the former contents of one directory, which no quota counts.
const maxReplaced = 5

// replacedDir has the former contents of dir. The names of volumes and of their directories do not start with a dot.
func replacedDir(dir string) string {
	return filepath.Join(filepath.Dir(dir), ".before-restore", filepath.Base(dir))
}

// CheckExchange returns an error if no further contents of a directory may be kept.
func CheckExchange(dir string) error {
	if kept, _ := os.ReadDir(replacedDir(dir)); len(kept) >= maxReplaced { // Exchange reports an unusable directory
		return fmt.Errorf("%s has the files that %d earlier restores have replaced, which is the limit; delete some "+
			"of them, or cancel the restore and delete the volume first", replacedDir(dir), len(kept))
	}
	return nil
}

// Exchange gives a directory, which need not exist, the contents of a staging directory on the same file system, all at
// once. If it had files, they are then in the directory kept.
func Exchange(dir, staging string) (kept string, err error) {
	if err := syncFS(staging); err != nil {
		return "", err
	}

	err = unix.Rename(staging, dir)
	if errors.Is(err, fs.ErrExist) {
		kept = filepath.Join(replacedDir(dir), time.Now().UTC().Format("20060102-150405.000000"))
		err = exchangeThrough(dir, staging, kept)
	}
	if err != nil {
		return "", fmt.Errorf("replace %s: %w", dir, err)
	}
	return kept, syncDirs(filepath.Dir(dir))
}

// exchangeThrough never gives the old files the name of the staging directory, which is deleted after a crash.
func exchangeThrough(dir, staging, kept string) error {
	if err := os.MkdirAll(filepath.Dir(kept), 0o700); err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, staging, unix.AT_FDCWD, kept, unix.RENAME_NOREPLACE); err != nil {
		return fmt.Errorf("create %s: %w", kept, err)
	}
	if err := unix.Renameat2(unix.AT_FDCWD, kept, unix.AT_FDCWD, dir, unix.RENAME_EXCHANGE); err != nil {
		return errors.Join(err, os.Rename(kept, staging))
	}
	return nil
}

// moveReplaced lets the former contents follow a renamed directory.
func moveReplaced(from, to string) {
	if _, err := os.Stat(replacedDir(from)); err == nil && os.MkdirAll(filepath.Dir(replacedDir(to)), 0o700) == nil {
		_ = os.Rename(replacedDir(from), replacedDir(to)) // failing the volume's creation would delete its data
	}
}

// RemoveDirectory deletes the directory of a volume, and the contents that Exchange has kept. dir may be "".
func RemoveDirectory(dir string) error {
	if dir == "" {
		return nil
	}
	return errors.Join(mountsafe.RemoveAll(replacedDir(dir)), mountsafe.RemoveAll(dir))
}
