//go:build unix

package cli

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// homeVariable is the environment variable from which the configuration directory is derived.
const homeVariable = "HOME"

// EnableANSI does nothing, because terminals interpret escape sequences by default.
func EnableANSI() (restore func()) { return func() {} }

// openLock opens the file whose lock protects a directory.
func openLock(dir string) (*os.File, error) { return os.Open(dir) }

// tryLock locks a file until it is closed, and reports whether another process holds the lock instead.
func tryLock(f *os.File) (busy bool) {
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

func ownedByOther(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) != os.Geteuid()
}
