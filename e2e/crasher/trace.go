package main

import (
	"errors"
	"fmt"
	"log"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

var (
	// variablePart matches what differs between two occurrences of a step: a cgroup controller, an ID or a number.
	variablePart = regexp.MustCompile(`\b[0-9a-f][0-9a-f-]{9,}|\d+|fs/cgroup/[^/]+/drover`)
	// similarFiles matches the creation or removal of one of a task's files or cgroups. Only the first counts.
	similarFiles = regexp.MustCompile(
		`^((mkdir|remove|unmount) /(allocs/N|sys|exec/[^/]+|containerd/(root|tasks/[^/]+)))/.*`)
	// phasedStep matches the steps that count separately in each phase, because the recovery depends on the record.
	phasedStep = regexp.MustCompile(
		`^(record|signal|request to init|remove /sys|Snapshots/Prepare|Tasks/.* done)`)
)

// tracer traces one agent process.
type tracer struct {
	dir     string
	pid     int
	monitor int                  // a thread whose calls are not traced
	entered map[int]syscallInfo  // the call in progress, by thread
	daemon  map[uint64]*grpcConn // connections to containerd, by descriptor
	edge    uint64               // descriptor of the connection to a new edge; 0 if there is none

	hasWritten bool // the agent has written a record, so new links and routes are an allocation's and not the node's
}

// syscallInfo is the kernel's struct ptrace_syscall_info.
type syscallInfo struct {
	op    uint8
	_     [23]byte
	value int64 // the call's number on entry, and its result on exit
	args  [6]uint64
}

// supervise runs the agent until it exits for another reason than SIGKILL.
func supervise(dir string, args []string) error {
	runtime.LockOSThread() // a tracer is a thread
	for {
		pid, err := syscall.ForkExec(args[0], args, &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2},
			Sys: &syscall.SysProcAttr{Ptrace: true}})
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, "pid"), []byte(strconv.Itoa(pid)), 0o644); err != nil {
			return err
		}

		t := &tracer{dir: dir, pid: pid, entered: map[int]syscallInfo{}, daemon: map[uint64]*grpcConn{}}
		if err := t.run(); err != nil {
			return err
		}
	}
}

// run traces the agent's threads until it has been killed. It ignores the errors of ptrace, which mean just that.
func (t *tracer) run() error {
	for {
		var status unix.WaitStatus
		thread, err := unix.Wait4(-1, &status, unix.WALL, nil)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return err
		case thread == t.pid && status.Signal() == unix.SIGKILL:
			return nil
		case thread == t.pid && !status.Stopped():
			return fmt.Errorf("the agent exited with status %#x", status)
		case !status.Stopped():
			continue
		}

		forward := 0
		switch sig := status.StopSignal(); sig {
		case unix.SIGTRAP | 0x80:
			t.handleSyscall(thread)
		case unix.SIGTRAP, unix.SIGSTOP: // a new program or thread
			_ = unix.PtraceSetOptions(thread,
				unix.PTRACE_O_TRACESYSGOOD|unix.PTRACE_O_TRACECLONE|unix.PTRACE_O_EXITKILL)
		default:
			forward = int(sig)
		}

		// The first new thread is the Go runtime's monitor, which takes no steps and makes the most calls.
		if t.monitor == 0 && status.TrapCause() == unix.PTRACE_EVENT_CLONE {
			created, _ := unix.PtraceGetEventMsg(thread)
			t.monitor = int(created)
		}
		if thread == t.monitor {
			_ = unix.PtraceCont(thread, forward)
		} else {
			_ = unix.PtraceSyscall(thread, forward)
		}
	}
}

func (t *tracer) handleSyscall(thread int) {
	var info syscallInfo
	_, _, _ = unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_GET_SYSCALL_INFO, uintptr(thread), unsafe.Sizeof(info),
		uintptr(unsafe.Pointer(&info)), 0, 0)
	if info.op == unix.PTRACE_SYSCALL_INFO_ENTRY {
		t.entered[thread] = info
		if info.value == unix.SYS_CLOSE { // on entry, before another thread can reuse the descriptor
			t.forget(info.args[0])
		}
		return
	}

	call, ok := t.entered[thread]
	if !ok || info.op != unix.PTRACE_SYSCALL_INFO_EXIT || info.value < 0 {
		return
	}
	if step := t.step(call, int(info.value)); step != "" {
		t.killIfNew(step)
	}
}

func (t *tracer) forget(fd uint64) {
	delete(t.daemon, fd)
	if t.edge == fd {
		t.edge = 0
	}
}

// killIfNew kills the agent, unless an agent was killed after the same step before.
func (t *tracer) killIfNew(step string) {
	phase, err := os.ReadFile(filepath.Join(t.dir, "phase"))
	if err != nil {
		return
	}

	point := similarFiles.ReplaceAllString(variablePart.ReplaceAllString(step, "N"), "$1/*")
	if phasedStep.MatchString(point) {
		point = string(phase) + ": " + point
	}
	if os.Mkdir(filepath.Join(t.dir, "points", url.QueryEscape(point)), 0o755) == nil {
		_ = unix.Kill(t.pid, unix.SIGKILL) // it is a child that has not been reaped
		log.Print("[WARN] killed after ", point)
	}
}

// memory returns up to size bytes of the agent's memory.
func (t *tracer) memory(address uint64, size int) []byte {
	if size == 0 {
		return nil
	}

	data := make([]byte, size)
	local := []unix.Iovec{{Base: &data[0], Len: uint64(size)}}
	n, _ := unix.ProcessVMReadv(t.pid, local, []unix.RemoteIovec{{Base: uintptr(address), Len: size}}, 0)
	return data[:max(n, 0)]
}
