package exec

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
)

// process is a handle on a process that remains valid if the PID is reused.
type process struct {
	pid int
	// fd is a pidfd, which becomes readable when the process exits. The runtime's poller waits on it, so waiting needs
	// no thread.
	fd *os.File
}

// openProcess opens the process with the given PID and start time. It returns nil if the process has exited, even if it
// is still a zombie.
func openProcess(pid int, start uint64) *process {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil
	}
	p := newProcess(pid, fd)
	// The pidfd is opened before this check, so a reused PID shows as a different start time.
	if st, err := proc.ReadStat(pid); err != nil || st.Start != start || p.exited() {
		p.reap()
		p.close()
		return nil
	}
	return p
}

func newProcess(pid, fd int) *process {
	_ = unix.SetNonblock(fd, true) // makes os.NewFile register it with the poller
	return &process{pid: pid, fd: os.NewFile(uintptr(fd), "pidfd "+strconv.Itoa(pid))}
}

func (p *process) close() { _ = p.fd.Close() }

// wait blocks until the process has exited or ctx is canceled.
func (p *process) wait(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = p.fd.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	conn, err := p.fd.SyscallConn()
	if err != nil {
		return err
	}
	err = conn.Read(func(fd uintptr) bool { return readable(int(fd)) })
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return context.Cause(ctx)
	}
	if err != nil {
		return fmt.Errorf("wait for process %d: %w", p.pid, err)
	}
	p.reap()
	return nil
}

func (p *process) exited() bool { return p.control(readable) }

// reap collects the process if it is an exited child of this one. Waiting on the pidfd cannot reap any other child.
func (p *process) reap() {
	p.control(func(fd int) bool {
		return unix.Waitid(unix.P_PIDFD, fd, nil, unix.WEXITED|unix.WNOHANG, nil) == nil
	})
}

func (p *process) signal(sig syscall.Signal) error {
	var err error
	p.control(func(fd int) bool {
		err = unix.PidfdSendSignal(fd, sig, nil, 0)
		return err == nil
	})
	return err
}

func (p *process) control(f func(fd int) bool) (ok bool) {
	conn, err := p.fd.SyscallConn()
	if err != nil {
		return false
	}
	_ = conn.Control(func(fd uintptr) { ok = f(int(fd)) })
	return ok
}

func readable(fd int) bool {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		if !errors.Is(err, unix.EINTR) {
			return n > 0
		}
	}
}

// innerPID returns a process's PID in its own PID namespace, or 0 if it has exited.
func innerPID(pid int) int {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for line := range strings.Lines(string(data)) {
		if rest, ok := strings.CutPrefix(line, "NSpid:"); ok {
			f := proc.ParsePIDs(strings.Fields(rest))
			if len(f) > 0 {
				return f[len(f)-1]
			}
		}
	}
	return 0
}

// processesWithEnv returns the processes whose environment contains entry.
func processesWithEnv(entry string) []int {
	var pids []int
	for _, pid := range proc.All() {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
		if err == nil && strings.Contains("\x00"+string(data), "\x00"+entry+"\x00") {
			pids = append(pids, pid)
		}
	}
	return pids
}

// bootID returns the kernel's boot ID.
func bootID() (string, error) {
	data, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(data)), err
}
