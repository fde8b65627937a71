package exec

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime"
)

// initMarker is set in the environment of every init process. Open checks it, so that a program that does not call
// InitMain does not re-execute itself forever.
const initMarker = "DROVER_EXEC_INIT"

// File descriptors that init starts with, in addition to 0 (/dev/null) and 1 and 2 (the log files).
const (
	// Init reads a startRequest as one line of JSON, followed by goByte. EOF means that the agent has died.
	requestFD = 3
	reportFD  = 4 // init writes reports as lines of JSON
	dirFD     = 5 // the task's state directory
	controlFD = 6 // the control socket; see control_protocol.go
)

// goByte tells init that the task has been recorded and may start.
const goByte = 'g'

// startRequest tells init what to run. It is sent through a pipe rather than the command line or a file, because the
// environment contains secrets.
type startRequest struct {
	Probe      bool // only set up, report and exit
	Command    string
	Args       []string // including the command name
	Env        []string
	Dir        string // working directory
	NetNS      string
	Namespaces bool
	Hide       string // directory in which only the paths in Keep are visible
	Keep       []string
	User       *credential
	Entrance   cgroupEntry
	Volumes    []runtime.VolumeMount
	ResolvConf string // file to mount at /etc/resolv.conf; "" keeps the node's
}

// credential is the user and groups that a command runs as.
type credential struct {
	UID, GID uint32
	Groups   []uint32
}

// report is init's message to the agent. It is sent when init is ready, and when the command has started or failed to
// start.
type report struct {
	PID       int    `json:",omitempty"` // of the command, in init's PID namespace
	Error     string `json:",omitempty"`
	Permanent bool   `json:",omitempty"` // a retry would fail the same way
}

// initProcess is the agent's handle on an init process that it started.
type initProcess struct {
	*process
	requests *os.File
	reports  *os.File
	lines    *bufio.Reader
}

// startInit starts exe as the init process of the named task. A nil stdout or stderr discards that output, and a nil
// control disables exec requests.
func startInit(exe, name string, m isolation, env []string, dir, stdout, stderr, control *os.File) (*initProcess,
	error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer null.Close()
	requestR, requestW, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer requestR.Close()
	reportR, reportW, err := os.Pipe()
	if err != nil {
		requestW.Close()
		return nil, err
	}
	defer reportW.Close()
	if stdout == nil {
		stdout = null
	}
	if stderr == nil {
		stderr = null
	}
	if control == nil {
		control = null
	}
	pidfd := -1
	attr := &syscall.ProcAttr{Env: append(initEnv(), env...), Dir: "/", Sys: m.attributes()}
	attr.Sys.PidFD = &pidfd
	for _, f := range []*os.File{null, stdout, stderr, requestR, reportW, dir, control} {
		attr.Files = append(attr.Files, f.Fd())
	}
	pid, err := syscall.ForkExec(exe, []string{"drover", "exec-init", name}, attr)
	if err == nil && pidfd < 0 {
		pidfd, err = unix.PidfdOpen(pid, 0) // the PID of an unreaped child cannot have been reused
	}
	if err != nil {
		requestW.Close()
		reportR.Close()
		return nil, fmt.Errorf("start init process: %w", err)
	}
	return &initProcess{process: newProcess(pid, pidfd), requests: requestW, reports: reportR,
		lines: bufio.NewReader(reportR)}, nil
}

// initEnv returns the environment that keeps init small. The command does not inherit it.
func initEnv() []string { return []string{initMarker + "=1", "GOMAXPROCS=1", "GOTRACEBACK=single"} }

func (in *initProcess) close() {
	in.requests.Close()
	in.reports.Close()
	in.process.close()
}

// kill kills init, and with it everything in its PID namespace, and waits for it to exit.
func (in *initProcess) kill(ctx context.Context) {
	_ = in.signal(syscall.SIGKILL)
	_ = in.wait(ctx)
}

// ready waits until init has started up.
func (in *initProcess) ready(ctx context.Context) error {
	_, err := in.report(ctx)
	return err
}

// send sends the start request and the go byte.
func (in *initProcess) send(ctx context.Context, req startRequest) error {
	data, err := json.Marshal(req)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = in.requests.SetWriteDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := in.requests.Write(append(data, '\n', goByte)); err != nil {
		return fmt.Errorf("send request to init process: %w", err)
	}
	return nil
}

// report waits for init's next report.
func (in *initProcess) report(ctx context.Context) (report, error) {
	stop := context.AfterFunc(ctx, func() { _ = in.reports.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	line, err := in.lines.ReadBytes('\n')
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return report{}, context.Cause(ctx)
	case err != nil:
		return report{}, fmt.Errorf("init process exited early: %w", err)
	}
	var r report
	if err := json.Unmarshal(line, &r); err != nil {
		return report{}, fmt.Errorf("decode report of init process: %w", err)
	}
	switch {
	case r.Error != "" && r.Permanent:
		return r, fmt.Errorf("%s: %w", r.Error, runtime.ErrNotRetryable)
	case r.Error != "":
		return r, errors.New(r.Error)
	}
	return r, nil
}
