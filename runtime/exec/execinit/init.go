package execinit

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
)

// Exit codes of the init process itself. The task's exit code is in the exit file.
const (
	exitAborted = 125 // the agent died before it recorded the task, or the task could not be started
	exitUsage   = 2
)

// Main runs the init process and returns its exit code. args are the arguments after Command.
func Main(args []string) int {
	if os.Getenv(Marker) == "" || len(args) != 1 {
		fmt.Fprintln(os.Stderr, "drover exec-init is an internal command that only the agent runs")
		return exitUsage
	}
	// Namespaces are joined per thread, and the parent-death signal is sent when the forking thread exits, so one
	// thread does everything.
	runtime.LockOSThread()
	closeOnExec()
	if name, err := unix.BytePtrFromString("drover-init"); err == nil { // shown by ps instead of "exe"
		_ = unix.Prctl(unix.PR_SET_NAME, uintptr(unsafe.Pointer(name)), 0, 0, 0)
	}
	in := &initState{reports: os.NewFile(reportFD, "reports")}
	// Reporting to a dead agent must not kill init. SIGPIPE is caught rather than ignored, because the task would
	// inherit an ignored signal.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	in.sendReport(Report{})
	req, err := readStartRequest()
	if err != nil {
		return in.abort("the agent died before it had recorded the task", false)
	}
	if err := in.setUp(req); err != nil {
		return in.abort(err.Error(), false)
	}
	if req.Probe {
		in.sendReport(Report{})
		return 0
	}
	return in.run(req)
}

// closeOnExec keeps the command from inheriting any descriptor but the first three, including those that the agent
// inherited.
func closeOnExec() {
	if unix.CloseRange(requestFD, ^uint(0)>>1, unix.CLOSE_RANGE_CLOEXEC) == nil {
		return
	}
	entries, _ := os.ReadDir("/proc/self/fd") // Linux before 5.11
	for _, e := range entries {
		if fd, err := strconv.Atoi(e.Name()); err == nil && fd >= requestFD {
			unix.CloseOnExec(fd)
		}
	}
}

// initState is the state of the init process.
type initState struct {
	reports *os.File
	command int // PID of the command
	cgroup  CgroupEntry

	stopCopies []func()   // see outputFor
	server     execServer // serves exec requests
}

func (in *initState) sendReport(r Report) {
	data, _ := json.Marshal(r)
	_, _ = in.reports.Write(append(data, '\n')) // if the agent has died, the files hold the same information
}

// abort records and reports that the command never ran.
func (in *initState) abort(reason string, permanent bool) int {
	in.writeExit(Exit{Aborted: true, Reason: reason, At: time.Now().UnixNano()})
	in.sendReport(Report{Error: reason, Permanent: permanent})
	return exitAborted
}

// writeExit writes the exit file into its preallocated blocks. This fails only if the directory has been removed, or
// in a probe, which has none.
func (in *initState) writeExit(x Exit) {
	data, _ := json.Marshal(x)
	_ = WriteFileAt(dirFD, ExitFile, ExitTemp, data, writeInPlace)
}

// readStartRequest waits for the request and the go byte. An error means that the agent died before sending them.
func readStartRequest() (StartRequest, error) {
	var req StartRequest
	r := bufio.NewReader(os.NewFile(requestFD, "orders"))
	line, err := r.ReadBytes('\n')
	if err != nil {
		return req, err
	}
	if b, err := r.ReadByte(); err != nil || b != GoByte {
		return req, errors.Join(err, errors.New("did not receive the go byte"))
	}
	return req, json.Unmarshal(line, &req)
}

// run starts the command, forwards signals to it, reaps children, and records the command's exit status.
func (in *initState) run(req StartRequest) int {
	in.cgroup = req.Entrance
	forwarded := make(chan os.Signal, 16)
	sigchld := make(chan os.Signal, 1) // separate, so that other signals cannot crowd out SIGCHLD
	signal.Notify(forwarded, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1,
		syscall.SIGUSR2)
	signal.Notify(sigchld, syscall.SIGCHLD)
	if err := in.start(req); err != nil {
		return in.abort(fmt.Sprintf("execute %s: %v", req.Command, explainExecError(err)), isPermanent(err))
	}
	data, _ := json.Marshal(Started{PID: in.command})
	_ = WriteFileAt(dirFD, StartedFile, StartedFile+".tmp", data, WriteVolatile)
	in.sendReport(Report{PID: in.command})
	// The OOM killer should kill the command and not init, which records the exit. Only the host's root can set this.
	_ = WriteKernelFile("/proc/self/oom_score_adj", "-1000")
	in.listen()
	for {
		select {
		case s := <-in.server.requests:
			in.execute(s)
		case s := <-in.server.disconnects:
			in.killSession(s)
		case s := <-forwarded:
			_ = syscall.Kill(in.command, s.(syscall.Signal))
		case <-sigchld:
			if x, exited := in.reap(); exited {
				for _, stop := range in.stopCopies {
					stop()
				}
				in.writeExit(x)
				if !req.Namespaces {
					in.killOrphans()
				}
				return x.Code
			}
		}
	}
}

// start executes the command.
func (in *initState) start(req StartRequest) error {
	attr := &syscall.ProcAttr{
		Env: req.Env, Dir: req.Dir, Files: []uintptr{0},
		Sys: &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL},
	}
	if u := req.User; u != nil {
		attr.Sys.Credential = &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}
	}
	for _, stream := range []*os.File{os.Stdout, os.Stderr} {
		fd, err := in.outputFor(stream, req)
		if err != nil {
			return err
		}
		attr.Files = append(attr.Files, fd)
	}

	pid, err := in.cgroup.ForkExec(req.Command, req.Args, attr)
	in.command = pid
	return err
}

// reap collects all exited children and reports whether the command was among them.
func (in *initState) reap() (x Exit, exited bool) {
	for {
		var ws syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &ws, syscall.WNOHANG, nil)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if err != nil || pid <= 0 {
			return x, exited
		}
		if pid != in.command {
			in.reportExit(pid, ws)
			continue
		}
		exited = true
		x = Exit{Code: exitCode(ws), At: time.Now().UnixNano()}
		if ws.Signaled() {
			x.Signal = int(ws.Signal())
		}
	}
}

// killOrphans kills the processes that the command left behind, which the kernel does only in a PID namespace. They are
// all descendants of this process, the subreaper.
func (in *initState) killOrphans() {
	for {
		proc.KillDescendants(os.Getpid())
		for {
			_, err := syscall.Wait4(-1, nil, 0, nil)
			if errors.Is(err, syscall.ECHILD) {
				return
			}
			if err == nil {
				break // one has exited; check for new orphans
			}
		}
	}
}

// isPermanent reports whether executing the same file again would fail the same way.
func isPermanent(err error) bool {
	for _, e := range []syscall.Errno{syscall.ENOENT, syscall.EACCES, syscall.ENOEXEC, syscall.ENOTDIR, syscall.ELOOP,
		syscall.E2BIG, syscall.EPERM, syscall.EINVAL, syscall.EISDIR, syscall.ELIBBAD} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// explainExecError describes the usual cause of an execve(2) error.
func explainExecError(err error) string {
	switch {
	case errors.Is(err, syscall.ENOEXEC):
		return "not an executable for this node's platform (wrong architecture), and its first line has no \"#!\""
	case errors.Is(err, syscall.ENOENT):
		return "the program, its interpreter, its loader or the working directory does not exist"
	case errors.Is(err, syscall.EACCES):
		return "the task's user cannot execute the file or traverse one of its parent directories"
	case errors.Is(err, syscall.E2BIG):
		return "arguments and environment are too long"
	}
	return err.Error()
}
