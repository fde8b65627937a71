package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// reserveFile is the name of the disk space reserve in Config.Dir.
	reserveFile = "raft.reserve"
	// reserveBytes is the size of the reserve, and reserveStep is how much is released for a write that finds the disk
	// full. The steps are small because the process that filled the disk also consumes the released space.
	reserveBytes = 4 << 20
	reserveStep  = 256 << 10
	// The reserve is allocated only if the free space is at least reserveShare times its size.
	reserveShare = 16
)

// diskReserve is a file that reserves disk space for the log. Freeing a full disk, for example by stopping the job
// whose output fills it, requires a log entry. A server that cannot persist its term or vote must also exit.
type diskReserve struct {
	path string

	mu   sync.Mutex
	size int64 // current size of the file
}

// openReserve opens or creates the reserve and fills it.
func openReserve(dir string) (*diskReserve, error) {
	r := &diskReserve{path: filepath.Join(dir, reserveFile)}
	info, err := os.Stat(r.path)
	switch {
	case err == nil:
		r.size = info.Size()
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	return r, r.fill()
}

// fill restores the reserve to its full size if the disk has enough free space.
func (r *diskReserve) fill() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.size >= reserveBytes {
		return nil
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(filepath.Dir(r.path), &disk); err != nil {
		return fmt.Errorf("get the free space of %s: %w", filepath.Dir(r.path), err)
	}
	if int64(disk.Bavail)*disk.Bsize < reserveShare*reserveBytes {
		return nil
	}
	file, err := os.OpenFile(r.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err = unix.Fallocate(int(file.Fd()), 0, 0, reserveBytes); errors.Is(err, unix.EOPNOTSUPP) {
		err = writeZeros(file, r.size, reserveBytes)
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("reserve %d MiB in %s: %w", reserveBytes>>20, r.path, err)
	}
	r.size = reserveBytes
	return nil
}

// release frees reserveStep bytes of disk space. It returns false if the reserve is exhausted.
func (r *diskReserve) release() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.size == 0 {
		return false
	}
	left := max(0, r.size-reserveStep)
	if os.Truncate(r.path, left) != nil {
		return false
	}
	if left == 0 {
		_ = os.Remove(r.path) // the disk may lack inodes instead of bytes
	}
	r.size = left
	return true
}
