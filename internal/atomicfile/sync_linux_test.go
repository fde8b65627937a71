package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A named pipe accepts writes, but cannot be synced.
func TestUnsyncedFileDoesNotReplaceTheOldOne(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := errors.Join(Write(path, []byte("old"), Options{}), syscall.Mkfifo(path+".tmp", 0o600)); err != nil {
		t.Fatal(err)
	}
	pipe, err := os.OpenFile(path+".tmp", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()

	if err := Write(path, []byte("new"), Options{Sync: true}); !errors.Is(err, syscall.EINVAL) {
		t.Fatalf("err = %v, want EINVAL", err)
	}
	checkOnlyFile(t, path, "old", 0o600)
}

func TestLaterStepsDoNotHideAFailedWrite(t *testing.T) {
	for _, opts := range []Options{{Perm: 0o644}, {Sync: true}} {
		path := filepath.Join(t.TempDir(), "file")
		if err := Write(path, []byte("old"), Options{}); err != nil {
			t.Fatal(err)
		}

		err := WriteFunc(path, opts, func(io.Writer) error { return syscall.ENOSPC })
		if !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%+v: err = %v, want ENOSPC", opts, err)
		}
		checkOnlyFile(t, path, "old", 0o600)
	}
}

// Syncing the directory is the only step that opens it, and inotify reports that.
func TestSyncIncludesTheDirectory(t *testing.T) {
	dir := t.TempDir()
	fd, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err != nil {
		t.Skip("needs inotify: ", err)
	}
	defer syscall.Close(fd)
	if _, err := syscall.InotifyAddWatch(fd, dir, syscall.IN_CLOSE_NOWRITE); err != nil {
		t.Skip("needs inotify: ", err)
	}

	if err := Write(filepath.Join(dir, "file"), nil, Options{Sync: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := syscall.Read(fd, make([]byte, 4096)); err != nil {
		t.Errorf("the directory was not opened: %v", err)
	}
}
