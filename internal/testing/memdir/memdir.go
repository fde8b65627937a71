package memdir

import (
	"log"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	sharedMemory = "/dev/shm"
	minFree      = 3 << 30 // bytes; agents report a disk with little free space
)

func root() string {
	var fs unix.Statfs_t
	if os.Getenv("TMPDIR") != "" || unix.Statfs(sharedMemory, &fs) != nil {
		return os.TempDir()
	}

	tooSmall := fs.Bavail*uint64(fs.Bsize) < minFree
	restricted := fs.Flags&unix.ST_NOEXEC != 0 || unix.Access(sharedMemory, unix.W_OK) != nil
	if tooSmall || restricted {
		return os.TempDir()
	}
	return sharedMemory
}

// Run runs a package's tests with all their temporary files in memory, and returns the exit code.
func Run(m *testing.M) int {
	if err := os.Setenv("TMPDIR", root()); err != nil {
		log.Fatal(err)
	}
	return m.Run()
}

// TempDir is like t.TempDir, for packages whose other tests need a disk.
func TempDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp(root(), "drover-test-")
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
