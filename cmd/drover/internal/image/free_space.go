//go:build !windows

package image

import (
	"math"
	"os"
	"syscall"
)

// freeSpace returns the free bytes on the file system of f, or math.MaxInt64 if they are unknown.
func freeSpace(f *os.File) int64 {
	var st syscall.Statfs_t
	if syscall.Fstatfs(int(f.Fd()), &st) != nil {
		return math.MaxInt64
	}
	return int64(st.Bavail * uint64(st.Bsize))
}
