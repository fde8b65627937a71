package containerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/pause"
)

// procStat holds fields of the stat file of a process or thread; see proc_pid_stat(5).
type procStat struct {
	state   byte
	parent  int
	threads int
	start   uint64 // in clock ticks since boot
}

func readStat(path string) (procStat, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return procStat{}, err
	}
	// The command name is in parentheses and may contain any character, so count from the last ')'.
	f := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	if len(f) < 20 {
		return procStat{}, fmt.Errorf("read %s: %d fields", path, len(f))
	}
	parent, parentErr := strconv.Atoi(f[1])
	threads, threadsErr := strconv.Atoi(f[17])
	start, startErr := strconv.ParseUint(f[19], 10, 64)
	return procStat{state: f[0][0], parent: parent, threads: threads, start: start},
		errors.Join(parentErr, threadsErr, startErr)
}

// processStart returns the start time of a process, in clock ticks since boot, and its state letter.
func processStart(pid int) (start uint64, state byte, err error) {
	stat, err := readStat(fmt.Sprintf("/proc/%d/stat", pid))
	return stat.start, stat.state, err
}

// processID identifies a process even if its PID is reused.
type processID struct {
	pid   int
	start uint64
}

// running reports whether any thread is alive. A process becomes a zombie earlier, with its files still open.
func (p processID) running() bool {
	stat, err := readStat(fmt.Sprintf("/proc/%d/stat", p.pid))
	return err == nil && stat.start == p.start && (stat.state != 'Z' || stat.threads > 1)
}

// kill sends SIGKILL and waits for the process to exit.
func (p processID) kill(ctx context.Context) error {
	handle, err := os.FindProcess(p.pid) // holds a pidfd, so the check below stays valid
	if err != nil {
		return err
	}
	defer handle.Release()
	if !p.running() {
		return nil
	}
	if err := handle.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill process %d: %w", p.pid, err)
	}
	for p.running() {
		if err := pause.For(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("wait for process %d to exit: %w", p.pid, err)
		}
	}
	return nil
}
