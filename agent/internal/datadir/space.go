package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// maxReserve is the most disk space that is kept free: enough to finish pending Raft writes, write a snapshot and
// record task exits. On a small disk the reserve is a tenth of its size.
const maxReserve = 256 << 20

// CheckFreeSpace returns an error if the disk of dir is nearly full. It also checks the Raft and audit directories,
// which operators may put on separate disks.
func CheckFreeSpace(dir string) error {
	for _, path := range []string{dir, filepath.Join(dir, LogDir), filepath.Join(dir, "audit")} {
		var s syscall.Statfs_t
		err := syscall.Statfs(path, &s)
		if errors.Is(err, os.ErrNotExist) && path != dir {
			continue
		}
		if err != nil {
			return fmt.Errorf("check free space of %s: %w", path, err)
		}
		size := uint64(s.Bsize)
		if err := checkSpace(path, s.Bavail*size, s.Blocks*size, s.Ffree, s.Files); err != nil {
			return err
		}
	}
	return nil
}

func checkSpace(path string, free, total, freeFiles, files uint64) error {
	reserve := min(maxReserve, total/10)
	switch {
	case free < reserve:
		return fmt.Errorf("the disk of %s is nearly full: %d MiB are free and %d MiB are reserved", path, free>>20,
			reserve>>20)
	case files > 0 && freeFiles < min(1000, files/10):
		return fmt.Errorf("the disk of %s is nearly full: only %d inodes are free", path, freeFiles)
	}
	return nil
}

// OptionalSpace returns how many bytes of dir's disk may hold data that the cluster can do without: a twentieth. It
// returns an error if less than twice the reserve is free, so that such data never makes the disk nearly full.
func OptionalSpace(dir string) (int64, error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return 0, fmt.Errorf("check free space of %s: %w", dir, err)
	}

	free, total := s.Bavail*uint64(s.Bsize), s.Blocks*uint64(s.Bsize)
	if checkSpace(dir, free/2, total, s.Ffree/2, s.Files) != nil {
		return 0, fmt.Errorf("the disk of %s has only %d MiB and %d inodes free", dir, free>>20, s.Ffree)
	}
	return int64(total / 20), nil
}

// Probe writes and syncs a temporary file in dir. It blocks for as long as the disk does.
func Probe(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, ".probe"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}

	removeErr := os.Remove(f.Name()) // first, so that a crash during the sync leaves nothing
	if _, err = f.Write(make([]byte, 4096)); err == nil {
		err = f.Sync()
	}
	return errors.Join(removeErr, err, f.Close())
}
