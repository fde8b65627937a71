package proc

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// clockTick is the unit of times in /proc on every architecture that Go supports.
const clockTick = time.Second / 100

// Sample is a snapshot of the state of a process. It is the zero value for a process that has exited.
//
// Two samples distinguish a slow process from a stuck one. A process that is computing, or waiting for a CPU or a disk,
// is slow: killing it would not help, because its replacement would be slow too.
type Sample struct {
	Runnable bool          // a thread is running, or is waiting for a CPU or a disk
	Stopped  bool          // stopped by a signal or a debugger
	CPU      time.Duration // CPU time used by all threads so far
}

// ReadSample returns a Sample of the process with the given PID.
func ReadSample(pid int) (s Sample) {
	const state, userTime, systemTime = 0, 11, 12 // see proc_pid_stat(5)
	if f := statFields(fmt.Sprintf("/proc/%d/stat", pid)); len(f) > systemTime {
		user, _ := strconv.ParseInt(f[userTime], 10, 64) // the kernel writes numbers
		system, _ := strconv.ParseInt(f[systemTime], 10, 64)
		s.CPU = time.Duration(user+system) * clockTick
	}

	// execinit imports this package, so it must do without path/filepath, which Go initializes late.
	tasks := fmt.Sprintf("/proc/%d/task/", pid)
	threads, _ := os.ReadDir(tasks) // empty if the process has exited
	for _, thread := range threads {
		if f := statFields(tasks + thread.Name() + "/stat"); len(f) > state {
			s.Runnable = s.Runnable || f[state] == "R" || f[state] == "D"
			s.Stopped = s.Stopped || f[state] == "T" || f[state] == "t"
		}
	}
	return s
}

// BusySince reports whether the process is runnable or has used CPU time since an earlier sample.
func (s Sample) BusySince(earlier Sample) bool { return s.Runnable || s.CPU > earlier.CPU }

// statFields returns the fields after the command's name, which may contain any character. It returns nil if the
// process or thread has exited.
func statFields(path string) []string {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	text := string(b)
	return strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
}
