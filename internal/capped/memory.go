package capped

import (
	"fmt"
	"os"
	"runtime/debug"

	"golang.org/x/sys/unix"
)

// Memory lets this process, and each that it starts, allocate at most so many more bytes. Go ends a process that
// exceeds the limit.
func Memory(more int) error {
	statm, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return fmt.Errorf("limit memory: %w", err)
	}
	var skip, dataPages int
	if _, err := fmt.Sscan(string(statm), &skip, &skip, &skip, &skip, &skip, &dataPages); err != nil {
		return fmt.Errorf("limit memory: read /proc/self/statm: %w", err)
	}
	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_DATA, &old); err != nil {
		return fmt.Errorf("limit memory: %w", err)
	}
	limit := min(uint64(dataPages*os.Getpagesize()+more), old.Max) //nolint:gosec // sizes
	if err := unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: limit, Max: limit}); err != nil {
		return fmt.Errorf("limit memory: %w", err)
	}
	debug.SetMemoryLimit(int64(more / 2))
	return nil
}
