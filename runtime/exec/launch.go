package exec

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
)

// initProcess is the agent's handle on an init process that it started.
type initProcess struct {
	*process
	requests *os.File
	reports  *os.File
	lines    *bufio.Reader
}

// startInit starts exe as the init process of the named task. With a nil dir, it writes no files. A nil stdout or
// stderr discards that output, and a nil control disables exec requests.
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
	pidfd := -1
	attr := &syscall.ProcAttr{Env: append(initEnv(), env...), Dir: "/", Sys: m.attributes()}
	attr.Sys.PidFD = &pidfd
	for _, f := range []*os.File{null, stdout, stderr, requestR, reportW, dir, control} {
		attr.Files = append(attr.Files, cmp.Or(f, null).Fd())
	}
	pid, err := syscall.ForkExec(exe, []string{"drover", execinit.Command, name}, attr)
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
func initEnv() []string {
	return []string{execinit.Marker + "=1", "GOMAXPROCS=1", "GOTRACEBACK=single"}
}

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
func (in *initProcess) send(ctx context.Context, req execinit.StartRequest) error {
	data, err := json.Marshal(req)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = in.requests.SetWriteDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := in.requests.Write(append(data, '\n', execinit.GoByte)); err != nil {
		return fmt.Errorf("send request to init process: %w", err)
	}
	return nil
}

// report waits for init's next report.
func (in *initProcess) report(ctx context.Context) (execinit.Report, error) {
	stop := context.AfterFunc(ctx, func() { _ = in.reports.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	line, err := in.lines.ReadBytes('\n')
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return execinit.Report{}, context.Cause(ctx)
	case err != nil:
		return execinit.Report{}, fmt.Errorf("init process exited early: %w", err)
	}
	var r execinit.Report
	if err := json.Unmarshal(line, &r); err != nil {
		return execinit.Report{}, fmt.Errorf("decode report of init process: %w", err)
	}
	switch {
	case r.Error != "" && r.Permanent:
		return r, fmt.Errorf("%s: %w", r.Error, runtime.ErrNotRetryable)
	case r.Error != "":
		return r, errors.New(r.Error)
	}
	return r, nil
}
