package shim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// UnknownCode is reported if the kernel has not kept the exit code of an adopted container. No process exits with it.
const UnknownCode = 256

// heldFile returns the path of the agent's record for a container.
func heldFile(id string) string { return os.Getenv(ExitNoteDirEnv) + "/.." + HeldDir + id }

// awaitsAdoption reports whether a running agent will ask a new shim to adopt a container.
func awaitsAdoption(id string) bool {
	if exists(os.Getenv(ExitNoteDirEnv) + "/" + id) {
		return false
	}

	h, err := CopyHandles(heldFile(id))
	if err == nil {
		h.Close()
	}
	return err == nil
}

// offerHandles lets the agent copy the handles of a started container. The caller holds main.mu.
func (c *container) offerHandles() {
	if c.pidfd == nil {
		return
	}

	s := &c.main.streams
	h := Handles{pid: c.main.pid(), cgroups: c.memberships, terminal: s.terminal, paths: s.paths}
	for i, f := range s.process {
		h.fds[i] = descriptorOf(f)
	}
	h.fds[pidfdIndex] = descriptorOf(c.pidfd)
	warn(h.Offer(c.bundle + HandlesFile))
}

// adopt takes over the container of a dead shim, with the agent's handles. It may have exited in the meantime.
func (c *container) adopt(ctx context.Context) error {
	h, err := CopyHandles(heldFile(c.id))
	if err != nil {
		return err
	}
	s := &c.main.streams
	s.terminal, s.paths = h.terminal, h.paths
	if err := s.openClient(ctx); err != nil {
		h.Close()
		return err
	}

	for i := range s.process {
		s.process[i] = pollable(h.fds[i], "stream") // nil for -1
	}
	c.memberships = h.cgroups
	c.pidfd = pollable(h.fds[pidfdIndex], "pidfd")
	adopted := &child{h.pid, make(chan int, 1)}
	c.main.child, c.main.status = adopted, statusRunning
	go func() { adopted.code <- awaitExit(c.pidfd, h.pid) }() // ends with the container

	c.offerHandles()
	return nil
}

// awaitExit returns the exit code of a process that is not a child.
func awaitExit(pidfd *os.File, pid int) int {
	code := UnknownCode
	warn(whenReadable(pidfd, func(fd int) error {
		ready, err := 0, error(unix.EINTR)
		for errors.Is(err, unix.EINTR) {
			ready, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		}
		if ready <= 0 {
			return unix.EAGAIN
		}

		code = exitCodeOf(fd, pid)
		return nil
	}))
	return code
}

// exitCodeOf returns the code of a process that has exited. /proc has it until the new parent reaps the process. After
// that the pidfd has it, since Linux 6.15.
func exitCodeOf(pidfd, pid int) int {
	const exitCodeField = 49 // counted from the state, see proc_pid_stat(5)
	dir := "/proc/" + strconv.Itoa(pid)
	stat, _ := os.ReadFile(dir + "/stat")
	fields := strings.Fields(string(stat)[strings.LastIndexByte(string(stat), ')')+1:])
	_, denied := os.Readlink(dir + "/ns/pid") // without the permission that this needs, the field is zero

	if len(fields) > exitCodeField && denied == nil && unix.PidfdSendSignal(pidfd, 0, nil, 0) == nil {
		release, _ := os.ReadFile("/proc/sys/kernel/osrelease")
		if status, err := strconv.Atoi(fields[exitCodeField]); err == nil && isReliable(status, string(release)) {
			return exitCode(unix.WaitStatus(status))
		}
	}

	info := unix.PidfdInfo{Mask: unix.PIDFD_INFO_EXIT}
	if unix.IoctlPidfdInfo(pidfd, &info) == nil && info.Mask&unix.PIDFD_INFO_EXIT != 0 {
		return exitCode(unix.WaitStatus(info.Exit_code))
	}
	return UnknownCode
}

// isReliable reports whether an exit status in /proc can be believed. Before Linux 5.17, it is that of the main thread,
// which may have ended with zero long before the process failed.
func isReliable(status int, release string) bool {
	var major, minor int
	_, _ = fmt.Sscanf(release, "%d.%d", &major, &minor) // an unknown release counts as old
	return status != 0 || major > 5 || major == 5 && minor >= 17
}
