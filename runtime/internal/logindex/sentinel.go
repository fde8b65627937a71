package logindex

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	sentinelOffset = 1 << 40
	ioctlFiemap    = 0xc020660b // FS_IOC_FIEMAP
)

// Sentinel is the inode number of a file that has a sentinel block, or 0. A copy of the file lacks the block, and so
// may the file itself after a power failure.
//
// The block detects that the file was truncated, whatever was written to it afterwards. It is preallocated far beyond
// the end of the file, so readers and writers do not see it, and every truncation frees it. The file system must
// support fallocate(2) and the FIEMAP ioctl, as ext4, XFS and Btrfs do.
type Sentinel uint64

// SetSentinel adds a sentinel block to a file that is open for writing, which changes its modification time. It returns
// 0 if the file system is full or lacks support.
func SetSentinel(f *os.File) Sentinel {
	if _, err := hasBlock(f); err != nil {
		return 0
	}
	if unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, sentinelOffset, 1) != nil {
		return 0
	}
	return identify(f)
}

// Check reports whether f was truncated since SetSentinel returned s, and whether that is known.
func (s Sentinel) Check(f *os.File) (truncated, known bool) {
	if s == 0 || s != identify(f) {
		return false, false
	}

	present, err := hasBlock(f)
	return !present && err == nil, err == nil
}

// identify returns 0 for a file that has grown to the sentinel block, which may then be freed like any other.
func identify(f *os.File) Sentinel {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil || st.Size >= sentinelOffset {
		return 0
	}
	return Sentinel(st.Ino)
}

func hasBlock(f *os.File) (bool, error) {
	// This is struct fiemap. Without space for extents, the kernel only counts them.
	query := struct {
		start, length    uint64
		_, extents, _, _ uint32
	}{start: sentinelOffset, length: 1}

	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctlFiemap, uintptr(unsafe.Pointer(&query))); errno != 0 {
		return false, errno
	}
	return query.extents > 0, nil
}
