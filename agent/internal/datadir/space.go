package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// maxFloor is how much space is kept free at most: enough for the log to end what it began, for a snapshot, and for
// records of exits. Of a small disk it is a tenth.
const maxFloor = 256 << 20

// measure also looks at the directories of a server that operators give a disk of their own.
func CheckFreeSpace(dir string) error {
	for _, path := range []string{dir, filepath.Join(dir, LogDir), filepath.Join(dir, "audit")} {
		var s syscall.Statfs_t
		err := syscall.Statfs(path, &s)
		if errors.Is(err, os.ErrNotExist) && path != dir {
			continue
		}
		if err != nil {
			return fmt.Errorf("ask for the free space of %s: %w", path, err)
		}
		size := uint64(s.Bsize)
		if err := checkSpace(path, s.Bavail*size, s.Blocks*size, s.Ffree, s.Files); err != nil {
			return err
		}
	}
	return nil
}

func checkSpace(path string, free, total, freeFiles, files uint64) error {
	floor := min(maxFloor, total/10)
	switch {
	case free < floor:
		return fmt.Errorf("the disk of %s is nearly full: %d MiB are free, %d are kept for emergencies", path, free>>20,
			floor>>20)
	case files > 0 && freeFiles < min(1000, files/10):
		return fmt.Errorf("the disk of %s is nearly full: it has room for %d more files", path, freeFiles)
	}
	return nil
}
