package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"
)

// filesPerDir keeps directories small, in which files are created faster.
const filesPerDir = 50

// touch creates empty files in subdirectories of dir, with one system call each.
func touch(dir, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}

	for i := range n {
		if i%filesPerDir == 0 {
			if err := enter(filepath.Join(dir, strconv.Itoa(i/filesPerDir))); err != nil {
				return err
			}
		}
		if err := createEmpty(strconv.Itoa(i)); err != nil {
			return fmt.Errorf("create file %d of %d: %w", i+1, n, err)
		}
	}
	return nil
}

// createEmpty bypasses Go's scheduler, whose thread switches take longer than the call in an emulated machine.
func createEmpty(name string) error {
	path, err := unix.BytePtrFromString(name)
	if err != nil {
		return err
	}

	dir := unix.AT_FDCWD
	_, _, errno := unix.RawSyscall(unix.SYS_MKNODAT, uintptr(dir), uintptr(unsafe.Pointer(path)), unix.S_IFREG|0o644)
	if errno != 0 {
		return errno
	}
	return nil
}

// enter creates a directory with an absolute path, and makes it the working directory.
func enter(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.Chdir(dir)
}
