package capped

import (
	"fmt"
	"os"
	"runtime/debug"

	"golang.org/x/sys/unix"
)

// LimitMemory limits this process and its children to the current data size plus extra bytes. The Go runtime terminates
// a process that exceeds the limit.
func LimitMemory(extra int) error {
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
	limit := min(uint64(dataPages*os.Getpagesize()+extra), old.Max) // sizes are not negative
	if err := unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: limit, Max: limit}); err != nil {
		return fmt.Errorf("limit memory: %w", err)
	}

	// If several such processes exhaust the machine, the kernel kills them before the agent.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // not every user may set it
	debug.SetMemoryLimit(int64(extra / 2))
	return nil
}

func machineMemory() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // fails only for a bad pointer
	return int64(info.Totalram) * int64(info.Unit)
}
