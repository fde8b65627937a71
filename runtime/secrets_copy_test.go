package runtime

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// The secrets directory is a tmpfs, so artifacts are copied there.
func TestCopyToAnotherFileSystemKeepsModes(t *testing.T) {
	from := t.TempDir()
	to, err := os.MkdirTemp("/dev/shm", "")
	if err != nil {
		t.Skipf("needs a tmpfs: %v", err)
	}
	defer os.RemoveAll(to)

	err = errors.Join(os.Mkdir(from+"/d", 0o700), os.WriteFile(from+"/d/key", nil, 0o600),
		os.Symlink("key", from+"/d/link"), renameOrCopy(unix.AT_FDCWD, from+"/d", unix.AT_FDCWD, to+"/d"))
	if err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]fs.FileMode{
		"/d": fs.ModeDir | 0o700, "/d/key": 0o600, "/d/link": fs.ModeSymlink | 0o777,
	} {
		if info, err := os.Lstat(to + name); err != nil || info.Mode() != want {
			t.Errorf("%s is %v (%v), want %v", name, info, err, want)
		}
	}
}
