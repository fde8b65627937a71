package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"
)

// homeVariable is the environment variable from which the configuration directory is derived.
const homeVariable = "AppData"

// EnableANSI makes the console interpret escape sequences until restore is called.
func EnableANSI() (restore func()) {
	return AddConsoleMode(windows.ENABLE_PROCESSED_OUTPUT | windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING)
}

// AddConsoleMode sets mode flags on the console of standard output or standard error until restore is called.
func AddConsoleMode(flags uint32) (restore func()) {
	for _, console := range []windows.Handle{windows.Stdout, windows.Stderr} {
		var mode uint32
		if windows.GetConsoleMode(console, &mode) == nil && windows.SetConsoleMode(console, mode|flags) == nil {
			return func() { _ = windows.SetConsoleMode(console, mode) } // a failure cannot be handled
		}
	}
	return func() {}
}

// openLock opens the file whose lock protects a directory. Windows cannot lock the directory itself.
func openLock(dir string) (*os.File, error) {
	return os.OpenFile(filepath.Join(dir, ".lock"), os.O_RDONLY|os.O_CREATE, 0o600)
}

// tryLock locks a file until it is closed, and reports whether another process holds the lock instead.
func tryLock(f *os.File) (busy bool) {
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, new(windows.Overlapped))
	return errors.Is(err, windows.ERROR_LOCK_VIOLATION)
}

// ownedByOther returns false, because a file's replacement inherits the access rights of its directory.
func ownedByOther(fs.FileInfo) bool { return false }
